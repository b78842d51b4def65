import{c as L,d as R,s as A}from"./chunk-QC47TNWF.js";import{Ba as w,Eb as S,Ec as T,Ha as a,Ib as x,Ka as g,M as d,Pa as h,Pb as C,_b as k,eb as s,lb as y,mb as v,sb as b,wd as D}from"./chunk-DHHZL2AB.js";async function E(t){let o;try{o=await(await t.match("share",{cacheName:"share"}))?.formData()}finally{await t.delete("share")}if(!o)return;let n=o.getAll("files").flatMap(i=>i instanceof File&&i.name?i:[]),[r,m,f]=["title","text","url"].map(i=>`${o.get(i)??""}`.trim()),c=[n.length===0&&!m.includes(r)&&r,m,!m.includes(f)&&f].filter(Boolean);return n.length+c.length>0?{files:n,text:c.join(`
`)}:void 0}var I=200;async function tt(){let t=await E(caches).catch(console.warn);if(!t)return y(s.shareLost);C(s.shareWith,()=>a`<${P} share=${t} />`,"tall")}async function N(t,{files:o,text:n}){let r=h().conversation(t);n&&await r.setDraft(`${r.draft.get()}
${n}`.trim()),x(t),await A(t,o)}function P({share:t}){let[o,n]=w(""),r=o.trim(),{found:m,isLoading:f}=L(r),p=g(h().conversations);if(!p)return a`<${b} />`;let c=p.filter(({address:e,name:l})=>d(k(e,l),r)),i=m.filter(e=>!c.some(({address:l})=>l===e.address)),u=[...c,...i].filter(({address:e})=>e.includes("@")&&!T(e)),F=[...t.files.map(({name:e})=>e),t.text].filter(Boolean).join(", ");return a`
        <p class="shared"><bdi>${F.slice(0,I)}</bdi></p>
        <${S} label=${s.nameOrUsername} value=${o} onChange=${n} />
        <div class="picker" role="group" aria-label=${s.chats}>
            ${u.map(({address:e,name:l,isGroup:$})=>a`
                <button key=${e} class="row" onClick=${()=>v(N(e,t))}>
                    <${D} ...${{address:e,name:l,isGroup:$}} detail=${$?s.group:void 0} />
                </button>
            `)}
            ${u.length===0&&a`<${R} query=${o} isLoading=${f} onTry=${n} />`}
        </div>
    `}export{tt as showReceivedShare};
