import"./chunk-HBUQVGTW.js";import{Ea as g,Fa as t,Ha as v,Oa as y,Ta as C,Va as b,dc as S,fb as O,gb as w,ia as $,ka as h,la as L,oa as e,sb as F,ta as d,wa as f,xb as I,ya as k}from"./chunk-G7IZYAWJ.js";var G=30,H=[720,168,24,1];function Q(o){F(t.invite,()=>e`<${N} group=${o} />`)}async function E(o){let{conversations:i,groups:s}=f(),n=i.get()?.filter(({address:r,isGroup:a,left:m})=>a&&!m&&C(r))??[],u=n.slice(0,G).map(({address:r})=>r),l=await Promise.all(u.map(r=>s.rights(r).catch(console.warn)));return n.filter(({address:r},a)=>r===o||l[a]?.mayInvite)}function q(o){let[i,s]=o%24===0?["day",o/24]:["hour",o];return s.toLocaleString(g,{style:"unit",unit:i,unitDisplay:"long"})}function A({limits:{people:o,hours:i}}){let s=i&&[i,...H.filter(n=>n<i)];return e`
        ${o>1&&e`
            <${w}
                label=${v(t.numberOfPeople,{count:o})}
                name="people"
                type="number"
                min="1"
                max=${o}
                defaultValue="1"
            />
        `}
        ${s&&e`
            <label class="field">
                ${t.validFor}
                <select name="hours">
                    ${s.map(n=>e`<option value=${n}>${q(n)}</option>`)}
                </select>
            </label>
        `}
    `}function N({group:o=""}){let[i,s]=$(void 0),[n,u]=$(o),{value:l=o?[k(o)]:[]}=d(()=>E(o),[]),{value:r}=d(()=>f().people.invitationLimits(),[]);if(i)return e`<${P} ...${i} isForGroup=${!!n} />`;async function a(c){let p=Number(c.people??1),T=Number(c.hours)||void 0,x=await f().people.invitationLink({group:n||void 0,people:p,hours:T});s({url:x,people:p})}let m={"not-allowed":"inviteFailed","resource-constraint":"inviteFailed"};return e`
        <${O} action=${t.createLink} errors=${m} onSubmit=${a}>
            <p>${n?t.groupLinkHint:t.inviteHint}</p>
            ${l.length>0&&e`
                <label class="field">
                    ${t.alsoAddTo}
                    <select
                        value=${n}
                        onChange=${({target:c})=>u(c.value)}
                    >
                        <option value="">${t.noGroup}</option>
                        ${l.map(({address:c,name:p})=>e`<option value=${c}>${I(c,p)}</option>`)}
                    </select>
                </label>
            `}
            ${n&&r&&e`<${A} limits=${r} />`}
        <//>
    `}function P({url:o,people:i,isForGroup:s}){let[n,u]=$(!0),l=`../invite/${o.split("/").at(-1)}/qr`,r=L(null);h(()=>r.current?.focus(),[]);let a=s?t.sendGroupLinkToOne:t.sendLink,m=()=>navigator.share({url:o}).catch(console.warn);return e`
        <div class="form">
            <p>${i>1?v(t.sendGroupLink,{count:i}):a}</p>
            ${n&&e`<img class="qr-code" src=${l} alt=${t.qrCode} onError=${()=>u(!1)} />`}
            <p class="invitation">${o}</p>
            <a class="link" href=${S()} target="_blank">${t.revokeLink}</a>
            <div class="buttons">
                ${"share"in navigator&&e`
                    <button class="button" onClick=${m}>
                        <${b} name="Share2" />
                        ${t.share}
                    </button>
                `}
                <button ref=${r} class="button primary" onClick=${()=>y(o)}>
                    <${b} name="Copy" />
                    ${t.copyLink}
                </button>
            </div>
        </div>
    `}export{Q as showNewInvitation};
