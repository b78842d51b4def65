import{a as D,f as T,h as q,k as J,q as K,t as Q}from"./chunk-QC47TNWF.js";import{Ba as d,Da as h,Dd as U,Ea as C,Fa as N,Gc as F,Ha as n,Jc as j,Ka as B,Oc as I,Pa as E,Pb as z,Qa as S,cc as A,dc as P,eb as a,gb as k,hb as L,kc as x,lc as R,mb as V,mc as W,nc as G,pb as O,sb as M,sc as H,tb as w}from"./chunk-DHHZL2AB.js";var Z=j({month:"long",year:"numeric"}),Me=e=>z(a.gallery,t=>n`<${ee} address=${e} close=${t} />`,"drawer");function X(){let e=C(null),[t,r]=d(!1);return h(()=>{if(!e.current)return;let s=new IntersectionObserver(l=>r(!!l.at(-1)?.isIntersecting),{root:e.current.closest(".gallery"),rootMargin:"300px"});return s.observe(e.current),()=>s.disconnect()},[]),{element:e,isNear:t}}function _(e){let t=new Map;for(let r of e){let s=Z.format(r.message.time),l=t.get(s);l?l.push(r):t.set(s,[r])}return[...t]}function ee({address:e,close:t}){let r=N(()=>E().conversation(e).timeline({onlyFiles:!0}),[]),{messages:s,isLoading:l,hasOlder:c,error:u}=B(r),[i,p]=d(!0),y=Q();h(()=>r.close,[]),h(()=>D(e).subscribe(o=>o&&t()),[]);let v=s.flatMap(o=>R(o).map(m=>({message:o,file:m,timeline:r}))).filter(({file:o})=>o.url&&G(o)===i).reverse(),f=(o,m)=>n`
        <button class="button" aria-pressed=${i===o} onClick=${()=>p(o)}>${m}</button>
    `,$=([o,m])=>n`
        <div key=${o}>
            <h3>${o}</h3>
            <ul class=${i?"tiles":""} aria-label=${o}>
                ${m.map(b=>n`<${i?oe:ne} key="${b.message.key} ${b.file.url}" ...${b} />`)}
            </ul>
        </div>
    `;function g(){if(y&&(l||c))return n`<${w} icon="WifiOff" text=${a.historyOffline} />`;if(l)return n`<${M} />`;if(u)return n`<${w} icon="Info" text=${a.noHistory} />`;if(c)return n`<${te} timeline=${r} />`;let[o,m]=i?["Image",a.noMedia]:["FileText",a.noFiles];return v.length===0&&n`<${w} icon=${o} text=${m} />`}return n`
        <div class="gallery-tabs">${f(!0,a.photosAndVideos)}${f(!1,a.files)}</div>
        <div key=${i} class="picker gallery">${_(v).map($)}${g()}</div>
    `}function te({timeline:e}){let{element:t,isNear:r}=X(),[s,l]=d(0),[c,u]=d(!1);return S(async()=>u(!1)),h(()=>{if(!r||c)return;let i=setTimeout(()=>{e.loadOlder().then(()=>l(p=>p+1),()=>u(!0))},100);return()=>clearTimeout(i)},[r,c,s]),n`
        <div ref=${t} class="edge">
            ${c?n`<button class="button" onClick=${()=>u(!1)}>${a.retry}</button>`:n`<${M} />`}
        </div>
    `}function oe({message:e,file:t,timeline:r}){let{url:s=""}=t,{element:l,isNear:c}=X(),{site:u,isAllowed:i,allow:p}=q(e.conversation,s),[y,v]=d(!1),f=()=>v(!0),$=x(t)?.kind==="video",g=c&&i&&!y&&!($&&A(s)),o=P(g?s:void 0,f),m=`${T(t)}, ${F(e).name}, ${I(e.time)}`,b=()=>J({files:r},{key:e.key,url:s}),Y=$?n`<video src="${o}#t=0.1" aria-hidden="true" muted playsinline preload="metadata" onError=${f} />`:n`<img src=${o} alt="" decoding="async" onError=${f} />`;return n`
        <li ref=${l}>
            <button title=${m} onClick=${i?b:p}>
                <span class="unseen">${m}</span>
                ${o&&Y}
                ${($||!o)&&n`<${O} name=${y?"CircleAlert":$?"Play":"Image"} />`}
                ${!i&&n`<small>${k(a.loadFrom,{site:u})}</small>`}
            </button>
        </li>
    `}function ne({message:e,file:t,timeline:r}){let s=T(t),l=[F(e).name,I(e.time),t.size&&L(t.size)];function c(u){let i=W(e,r.get().messages);K(u,e,i,{file:t,hasReactions:!1})}return n`
        <li class="line">
            <button class="row" title=${a.download} onClick=${()=>V(H(t))}>
                <${O} name=${x(t)?.icon??"FileText"} />
                <span class="row-text">
                    <bdi class="name">${s}</bdi>
                    <span class="detail">${l.filter(Boolean).join(" · ")}</span>
                </span>
            </button>
            <${U} label=${k(a.optionsFor,{name:s})} onClick=${c} />
        </li>
    `}export{Me as showGallery};
