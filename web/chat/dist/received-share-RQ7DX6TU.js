import{c as L,d as R,s as A}from"./chunk-NGNCLKZD.js";import{Aa as h,Ab as x,Lb as C,Nb as k,Ra as s,Wb as T,Ya as g,Za as y,cd as D,db as v,ma as d,pb as b,sa as a,tb as S,va as w}from"./chunk-BGUJFTXD.js";async function E(t){let o;try{o=await(await t.match("share",{cacheName:"share"}))?.formData()}finally{await t.delete("share")}if(!o)return;let n=o.getAll("files").flatMap(i=>i instanceof File&&i.name?i:[]),[r,c,f]=["title","text","url"].map(i=>`${o.get(i)??""}`.trim()),l=[n.length===0&&!c.includes(r)&&r,c,!c.includes(f)&&f].filter(Boolean);return n.length+l.length>0?{files:n,text:l.join(`
`)}:void 0}var I=200;async function G(){let t=await E(caches).catch(console.warn);if(!t)return g(s.shareLost);x(s.shareWith,()=>a`<${P} share=${t} />`,"tall")}async function N(t,{files:o,text:n}){let r=h().conversation(t);n&&await r.setDraft(`${r.draft.get()}
${n}`.trim()),S(t),await A(t,o)}function P({share:t}){let[o,n]=d(""),r=o.trim(),{found:c,isLoading:f}=L(r),p=w(h().conversations);if(!p)return a`<${v} />`;let l=p.filter(({address:e,name:m})=>k(C(e,m),r)),i=c.filter(e=>!l.some(({address:m})=>m===e.address)),u=[...l,...i].filter(({address:e})=>e.includes("@")&&!T(e)),F=[...t.files.map(({name:e})=>e),t.text].filter(Boolean).join(", ");return a`
        <p class="shared"><bdi>${F.slice(0,I)}</bdi></p>
        <${b} label=${s.nameOrUsername} value=${o} onChange=${n} />
        <div class="picker" role="group" aria-label=${s.chats}>
            ${u.map(({address:e,name:m,isGroup:$})=>a`
                <button key=${e} class="row" onClick=${()=>y(N(e,t))}>
                    <${D} ...${{address:e,name:m,isGroup:$}} detail=${$?s.group:void 0} />
                </button>
            `)}
            ${u.length===0&&a`<${R} query=${o} isLoading=${f} onTry=${n} />`}
        </div>
    `}export{G as showReceivedShare};
