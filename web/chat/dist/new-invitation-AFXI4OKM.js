import"./chunk-QC47TNWF.js";import{Ba as f,Bb as w,Cb as C,Da as L,Ea as h,Ha as e,Ma as d,Pa as p,Pb as F,Sa as k,Ya as g,_b as I,db as y,eb as o,gb as v,nb as O,pb as b,zd as S}from"./chunk-DHHZL2AB.js";var G=30,H=[720,168,24,1];function Q(t){F(o.invite,()=>e`<${N} group=${t} />`)}async function q(t){let{conversations:i,groups:a}=p(),n=i.get()?.filter(({address:r,isGroup:u,left:$})=>u&&!$&&g(r))??[],c=n.slice(0,G).map(({address:r})=>r),l=await Promise.all(c.map(r=>a.rights(r).catch(console.warn)));return n.filter(({address:r},u)=>r===t||l[u]?.mayInvite)}function A(t){let[i,a]=t%24===0?["day",t/24]:["hour",t];return a.toLocaleString(y,{style:"unit",unit:i,unitDisplay:"long"})}function E({limits:{people:t,hours:i}}){let a=i&&[i,...H.filter(n=>n<i)];return e`
        ${t>1&&e`
            <${C}
                label=${v(o.numberOfPeople,{count:t})}
                name="people"
                type="number"
                min="1"
                max=${t}
                defaultValue="1"
            />
        `}
        ${a&&e`
            <label class="field">
                ${o.validFor}
                <select name="hours">
                    ${a.map(n=>e`<option value=${n}>${A(n)}</option>`)}
                </select>
            </label>
        `}
    `}function N({group:t=""}){let[i,a]=f(void 0),[n,c]=f(t),{value:l=t?[k(t)]:[]}=d(()=>q(t),[]),{value:r}=d(()=>p().people.invitationLimits(),[]);if(i)return e`<${P} ...${i} isForGroup=${!!n} />`;async function u(s){let m=Number(s.people??1),T=Number(s.hours)||void 0,x=await p().people.invitationLink({group:n||void 0,people:m,hours:T});a({url:x,people:m})}let $={"not-allowed":"inviteFailed","resource-constraint":"inviteFailed"};return e`
        <${w} action=${o.createLink} errors=${$} onSubmit=${u}>
            <p>${n?o.groupLinkHint:o.inviteHint}</p>
            ${l.length>0&&e`
                <label class="field">
                    ${o.alsoAddTo}
                    <select
                        value=${n}
                        onChange=${({target:s})=>c(s.value)}
                    >
                        <option value="">${o.noGroup}</option>
                        ${l.map(({address:s,name:m})=>e`<option value=${s}>${I(s,m)}</option>`)}
                    </select>
                </label>
            `}
            ${n&&r&&e`<${E} limits=${r} />`}
        <//>
    `}function P({url:t,people:i,isForGroup:a}){let n=`../invite/${t.split("/").at(-1)}/qr`,c=h(null);L(()=>c.current?.focus(),[]);let l=a?o.sendGroupLinkToOne:o.sendLink,r=()=>navigator.share({url:t}).catch(console.warn);return e`
        <div class="form">
            <p>${i>1?v(o.sendGroupLink,{count:i}):l}</p>
            <img class="qr-code" src=${n} alt=${o.qrCode} />
            <p class="invitation">${t}</p>
            <a class="link" href=${S()} target="_blank">${o.revokeLink}</a>
            <div class="buttons">
                ${"share"in navigator&&e`
                    <button class="button" onClick=${r}>
                        <${b} name="Share2" />
                        ${o.share}
                    </button>
                `}
                <button ref=${c} class="button primary" onClick=${()=>O(t)}>
                    <${b} name="Copy" />
                    ${o.copyLink}
                </button>
            </div>
        </div>
    `}export{Q as showNewInvitation};
