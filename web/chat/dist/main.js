import{$ as j,$a as Po,$b as on,Aa as Co,Ab as ge,Ba as E,Bb as K,Ca as st,Cb as we,Da as Et,Db as _e,Ea as So,Eb as qo,Fa as ht,Fb as Vo,Ga as ce,Gb as N,Ha as _t,Hb as Lt,Ia as At,Ib as ft,Ja as Eo,Jb as W,Ka as le,Kb as et,La as me,Lb as Xo,Ma as Ao,Mb as Ut,Na as H,Nb as yt,O as go,Oa as gt,Ob as B,P as wo,Pa as Qt,Pb as Ht,Q as y,Qa as wt,Qb as Ko,R as ie,Ra as Lo,S as b,Sa as tt,Sb as Qo,T as P,Ta as F,Tb as Jo,U as z,Ua as Jt,Ub as lt,V as bo,Va as Gt,Vb as Y,W as s,Wa as Mo,Wb as be,X as J,Xa as bt,Xb as Yo,Y as rt,Ya as T,Yb as Zo,Z as h,Za as vt,Zb as tn,_ as G,_a as To,_b as en,aa as Ft,ab as M,ac as nn,ba as vo,bb as X,bc as rn,ca as yo,da as ko,ea as Xt,eb as Io,fa as Ct,fb as Ro,ga as d,gb as Do,ha as Kt,hb as Fo,ia as D,ib as No,ja as Nt,jb as Bo,ka as St,kb as _o,la as r,lb as Go,ma as xo,mb as Uo,na as C,nb as Ho,oa as se,ob as Be,pa as U,pb as Wo,qa as I,qb as jo,ra as O,rb as ue,sa as R,sb as fe,ta as Q,tb as zo,ua as q,ub as at,va as Bt,vb as pe,wa as Oo,wb as de,xa as ut,xb as ct,ya as ae,yb as $e,za as it,zb as he}from"./chunk-G7XDDZWE.js";function sn(t){return new Promise((e,o)=>{let n=()=>o(new ht(""));M(r.captcha,i=>s`<${Ir} picture=${t} onAnswer=${e} onGone=${n} close=${i} />`)})}function Ir({picture:t,onAnswer:e,onGone:o,close:n}){let i=Ft(t);b(()=>o,[]);async function a({answer:c}){e(c.trim()),n()}return s`
        <${H} action=${r.createAccount} onCancel=${n} onSubmit=${a}>
            <img src=${i} alt=${r.captcha} />
            <${gt} label=${r.captchaAnswer} name="answer" autocomplete="off" autocapitalize="none" autofocus />
        <//>
    `}var Rr={invalid:"wrongLogin","not-authorized":"wrongLogin","host-unknown":"wrongLogin","account-disabled":"accountDisabled","temporary-auth-failure":"loginLater","policy-violation":"loginLater"},Dr={conflict:"nameTaken",invalid:"badUsername","jid-malformed":"badUsername","not-acceptable":"weakPassword"};async function Fr(t,e){let o=!1,n=i=>(o=!0,sn(i));try{await go({url:yo,address:t,password:e,solveCaptcha:n})}catch(i){throw o&&ce(i)==="not-acceptable"?new ht(r.captchaRefused):i}}function an(){let[t,e]=y(!1),o=h(Yo),{domain:n,registration:i,sign_in:a}=vo;async function c({name:l,username:m,password:u}){let f=m.includes("@")?m.trim():`${t?m.trim():ae(m)}@${n}`;t&&await Fr(f,u),await on(f,u),l?.trim()&&await T(d().people.setProfile({name:l.trim()}))}return s`
        <main class="login">
            <div class="login-card">
                <img src="icon.svg" alt="" width="64" height="64" />
                <h1>${n??r.title}</h1>
                ${o&&s`<p class="note" role="status">${r.loginEnded}</p>`}
                ${a&&s`<a class="button primary" href=${a}>${r.signIn}</a>`}
                <${H}
                    key=${t}
                    action=${t?r.createAccount:r.logIn}
                    errors=${t?Dr:Rr}
                    onSubmit=${c}
                >
                    ${t&&s`<${Qt} label=${r.yourName} autocomplete="name" required=${!1} />`}
                    <${gt}
                        label=${r.username}
                        name="username"
                        autocomplete="username"
                        autocapitalize="none"
                        defaultValue=${o}
                    />
                    <${Nr} isNew=${t} />
                    <${Br} />
                <//>
                ${!t&&s`
                    <details class="login-help">
                        <summary class="link">${r.forgotLogin}</summary>
                        <p>${r.forgotLoginHint}</p>
                    </details>
                `}
                ${i&&s`
                    <button class="link" onClick=${()=>e(!t)}>${t?r.haveAccount:r.newHere}</button>
                `}
            </div>
            <small>${r.privacy}</small>
            <small><a href="classic">${r.classic}</a></small>
        </main>
    `}function Nr({isNew:t}){let[e,o]=y(!1);return s`
        <div class="password">
            <${gt}
                label=${r.password}
                name="password"
                type=${e?"text":"password"}
                autocomplete=${t?"new-password":"current-password"}
                autocapitalize="none"
                spellcheck=${!1}
            />
            <${O}
                icon=${e?"EyeOff":"Eye"}
                label=${r.showPassword}
                aria-pressed=${e}
                onClick=${()=>o(!e)}
            />
        </div>
    `}function Br(){let t=({target:e})=>tn(e.checked);return s`
        <div class="trust">
            <input id="trust" type="checkbox" aria-describedby="trust-hint" defaultChecked=${Zo()} onChange=${t} />
            <label for="trust">${r.trusted}</label>
            <small id="trust-hint">${r.trustedHint}</small>
        </div>
    `}var Mt=Nt(()=>J(void 0)),ve=t=>Mt(t.conversation).set({kind:"reply",message:t}),ye=t=>Mt(t.conversation).set({kind:"edit",message:t,text:t.text});var Ge=250;function Yt(t){let{people:e,conversations:o}=d(),n=(o.get()??[]).filter(({isGroup:f,address:p})=>!f&&Bt(p)),{value:i=[],isLoading:a}=j(()=>e.find(t),[t],t?Ge:0),l=[...[...h(e.contacts),...n,...i].filter(({address:f,name:p})=>Et(`${E(f,p)} ${f.split("@")[0]}`,t)),...a?[]:i];Bt(ut(t))&&l.push({address:ut(t)});let m=new Map;for(let{address:f,name:p}of l)m.set(f,m.get(f)??p);let u=[...m].map(([f,p])=>({address:f,name:p}));return u.sort((f,p)=>(f.name??f.address).localeCompare(p.name??p.address)),{found:u,isLoading:a}}function Wt({people:t,onOpen:e}){return t.length===0?null:s`
        <h3>${r.people}</h3>
        <ul aria-label=${r.people} onClick=${e}>
            ${t.map(({address:o,name:n})=>s`
                <li key=${o}>
                    <button class="row" onClick=${()=>F(o)}>
                        <${K} address=${o} name=${n} />
                    </button>
                </li>
            `)}
        </ul>
    `}function Ue({query:t,isLoading:e,onTry:o}){if(e)return s`<${Q} />`;let n=`${ae(ut(t))}@${Oo(d().address)}`;return s`
        <${q} icon="Search" text=${t?r.nobodyFound:r.typeName}>
            ${Bt(n)&&s`
                <button type="button" class="button" onClick=${()=>o(n)}>
                    ${C(r.tryAddress,{address:n})}
                </button>
            `}
        <//>
    `}function Zt({selected:t,onChange:e,excluded:o=[],suggested:n=[],label:i=r.members}){let[a,c]=y(""),{found:l,isLoading:m}=Yt(a.trim()),u=n.filter(({address:w,name:v})=>Et(E(w,v),a.trim())),f=l.filter(w=>!u.some(({address:v})=>v===w.address)),p=[...u,...f].filter(({address:w})=>!o.includes(w)),g=w=>t.some(({address:v})=>v===w.address);function $(w){e(g(w)?t.filter(({address:v})=>v!==w.address):[...t,w]),c("")}return s`
        <${wt} label=${r.nameOrUsername} value=${a} onChange=${c} />
        <div class="picker" role="group" aria-label=${i}>
            ${p.map(w=>s`
                <label key=${w.address} class="row">
                    <${K} ...${w} detail=${w.isGroup?r.group:void 0} />
                    <input type="checkbox" checked=${g(w)} onChange=${()=>$(w)} />
                </label>
            `)}
            ${p.length===0&&s`<${Ue} query=${a} isLoading=${m} onTry=${c} />`}
        </div>
        <div class="chips">
            ${t.map(w=>s`
                <button type="button" class="chip" onClick=${()=>$(w)}>
                    ${E(w.address,w.name)}
                    <${I} name="X" label=${r.remove} />
                </button>
            `)}
        </div>
    `}var He={mayBeOvertaken:!0,separateCaption:!0};function cn(t){let{retracted:e,unsupported:o,invitesTo:n,file:i,text:a}=t;return!e&&!o&&!n&&!at(t)&&!!(i?i.url:a)}function ke(t,e=t){let o={...t,text:e.text,encryption:t.encryption??e.encryption};M(r.forward,n=>s`<${_r} message=${o} close=${n} />`,"tall")}function _r({message:t,close:e}){let[o,n]=y([]),a={suggested:d().conversations.get()?.filter(({address:l})=>!yt(l)&&l.includes("@")),excluded:d().people.blocked.get(),label:r.chats};async function c(){if(o.length===0)throw new ht(r.chooseChat);for(let[l,{address:m}]of o.entries()){let u=await Fo(t,m);if(!u)return;await d().conversation(m).forward(t,{...He,...u}),n(o.slice(l+1))}e(),bt(r.forwarded)}return s`
        <${H} action=${r.send} onSubmit=${c}>
            <${Zt} selected=${o} onChange=${n} ...${a} />
        <//>
    `}var Gr=[{kind:"photo",icon:"Image",pattern:/[./](avif|bmp|gif|jpe?g|png|webp)$/i},{kind:"voice",icon:"Mic",pattern:/^voice.*\.wav$|^\S*\.(aac|m4a|oga|ogg|opus|weba)$/i},{kind:"audio",icon:"Music",pattern:/\.(aac|flac|m4a|mp3|oga|ogg|opus|wav|weba)$|^audio\//i},{kind:"video",icon:"Video",pattern:/[./](m4v|mov|mp4|webm)$/i}],Ur=.45,Hr=2.8,_=({name:t,type:e=""})=>Gr.find(({pattern:o})=>o.test(t.includes(".")?t:e)),ot=t=>t.file&&!at(t)?[t.file,...t.moreFiles??[]]:[],jt=({key:t,file:e},o)=>e&&o.find(n=>n.captionOf===t),pt=t=>!!(t?.url&&Xt(t.url)&&_(t)?.kind==="photo"),We=t=>t?.width&&t.height?Math.min(Hr,Math.max(Ur,t.width/t.height)):1;function zt(t){let e=_(t)?.kind;return e==="photo"||e==="video"?{"--ratio":We(t).toFixed(4)}:void 0}var Wr=["👍","❤️","😂","😮","😢","🙏"],ln=({reactions:t})=>t.filter(({isOwn:e})=>e).map(({emoji:e})=>e);async function mn(t,e){let o=ln(t),n=o.includes(e)?o.filter(a=>a!==e):[...o,e],i=n.length>0?await Do(t):{};i&&await T(d().conversation(t.conversation).setReactions(t,n,i))}function un({message:t,close:e}){let o=ln(t),n=a=>mn(t,a);function i(a){be(a,(c,l)=>{l(),n(c)}),e()}return s`
        <div class="quick-reactions" role="group" aria-label=${r.react} onClick=${e}>
            ${Wr.map(a=>s`
                <button role="menuitemcheckbox" aria-checked=${o.includes(a)} onClick=${()=>n(a)}>
                    ${a}
                </button>
            `)}
            <${O} role="menuitem" icon="Plus" label=${r.moreEmoji} onClick=${i} />
        </div>
    `}function je({message:t,mayWrite:e}){return t.reactions.length===0?null:s`
        <div class="reactions">
            ${t.reactions.map(({emoji:o,senders:n,isOwn:i})=>s`
                <button
                    key=${o}
                    aria-pressed=${i}
                    disabled=${!e}
                    title=${fn(n,t.conversation)}
                    onClick=${()=>mn(t,o)}
                >
                    <span>${o}</span>
                    <small>${n.length}</small>
                </button>
            `)}
        </div>
    `}function fn(t,e){let{isGroup:o}=D(e);return t.map(n=>o?Ht(e,n):E(n)).join(", ")}function pn(t,e){let o=e.map(({emoji:n,senders:i})=>s`
            <li class="row">
                ${n}
                <bdi>${fn(i,t)}</bdi>
            </li>
        `);M(r.reactions,()=>s`
            <ul>
                ${o}
            </ul>
        `)}function dn({state:t,readBy:e},o){if(!e||t!=="sent")return{state:t};let n=({address:i,nickname:a})=>e.some(c=>c.address?c.address===i:c.nickname===a);return o.length>0&&o.every(i=>et(i)||n(i))?{state:"read"}:{state:"delivered",detail:C(r.readByCount,{count:e.length})}}function $n({conversation:t,readBy:e=[]}){let o=e.map(({address:n,nickname:i})=>s`
        <li class="row">
            <${K}
                address=${it(t)?n:void 0}
                name=${i&&Ht(t,i)}
            />
        </li>
    `);M(r.readers,()=>s`<ul>${o}</ul>`)}var jr=Nt(()=>({users:0})),kt=t=>/^aesgcm:/i.test(t??"");async function ze(t,e){let{omemo:o}=Ko.get();if(!o)throw new Error("This browser cannot decrypt files.");return o.download(t,{signal:e})}function zr(t){let e=jr(t),o=e.loading??=new AbortController,n=e.url??=ze(t,o.signal).then(a=>URL.createObjectURL(a));e.users++;function i(){--e.users>0||(e.url=e.loading=void 0,o.abort(),n.then(URL.revokeObjectURL,()=>{}))}return{url:n,release:i}}function qe(t,e){let[o,n]=y({});return b(()=>{if(!t||!kt(t))return;let i=!0,{url:a,release:c}=zr(t);return a.then(l=>i&&n({link:t,url:l}),()=>i&&e?.()),()=>{i=!1,n({}),c()}},[t]),kt(t)?o.link===t?o.url:void 0:t}function xe({link:t,...e}){let o=qe(t,e.onError);return o&&s`<img ...${e} src=${o} />`}var qr=6e4;async function Ve({url:t=""}){if(kt(t))return ze(t);let e=await fetch(t,{credentials:"omit"});if(!e.ok)throw new Error(`The download has failed with status ${e.status}.`);return e.blob()}async function qt(t){let e=pt(t)&&!t.url?.startsWith(`${location.origin}/`),o=kt(t.url)?await Ve(t):e&&await Ve(t).catch(console.warn),n=o?URL.createObjectURL(o.slice(0,o.size,"application/octet-stream")):t.url,i={href:n,download:t.name,target:"_blank",rel:"noopener noreferrer"};Object.assign(document.createElement("a"),i).click(),o&&n&&setTimeout(()=>URL.revokeObjectURL(n),qr)}var hn=t=>pt(t)&&"ClipboardItem"in window;async function Vr(t){let e=await $e(await Ve(t)),o=he(e.width,e.height);return o.drawImage(e,0,0),ge(o,"image/png")}var gn=t=>T(navigator.clipboard.write([new ClipboardItem({"image/png":Vr(t)})]),r.copied);function Xe({isOwn:t,retracted:e,unsupported:o,state:n,file:i,moreFiles:a,text:c}){return t&&!e&&!o&&!a&&n!=="failed"&&(!i||!!(i.url&&c))}function Ke({retracted:t,state:e,ids:o},n){return!t&&e!=="failed"&&!!(n?o.stanza:o.origin??o.id)}function Xr(t){M(r.report,e=>{async function o({reason:n,includesText:i}){await d().people.report(t,n,{includesText:!!i}),e(),bt(r.reported)}return s`
            <${H} action=${r.report} isDanger onCancel=${e} onSubmit=${o}>
                <p>${r.reportQuestion}</p>
                <label class="choice">
                    <input type="radio" name="reason" value="abuse" defaultChecked />
                    ${r.abuse}
                </label>
                <label class="choice">
                    <input type="radio" name="reason" value="spam" />
                    ${r.spam}
                </label>
                <${Wo} message=${t} />
            <//>
        `})}async function Kr(t){for(let e of t)await(e.isOwn?d().conversation(e.conversation).retract(e):d().groups.moderate(e))}function Oe(t,e,o,n=ot(e)[0]){let{conversation:i,isOwn:a,retracted:c}=e;if(c)return;let{isGroup:l,left:m}=D(i),u=o?[e,o]:[e],f=o??e,p=at(e)?"":f.text,g=u.flatMap(x=>x.reactions),$=B(e).address??"",w=!yt(i),v=w&&Ke(e,l),k=[v&&{icon:"Reply",label:r.reply,run:()=>ve(e)},cn(e)&&{icon:"Forward",label:r.forward,run:()=>ke(e,o)},g.length>0&&{icon:"Smile",label:r.reactions,run:()=>pn(i,g)},a&&!!e.readBy&&{icon:"CheckCheck",label:r.readers,run:()=>$n(e)},p!==""&&{icon:"Copy",label:r.copy,run:()=>vt(p)},hn(n)&&{icon:"Image",label:r.copyPhoto,run:()=>gn(n)},!!n?.url&&{icon:"Download",label:r.download,run:()=>qt(n)},w&&Xe(f)&&{icon:"Pencil",label:r.edit,run:()=>ye(f)},l&&!a&&$!==""&&{icon:"MessageCircle",label:r.writePrivately,run:()=>F($)},!m&&!!(a||Lt(i).get()?.mayModerate)&&{icon:"Trash2",label:r.delete,isDanger:!0,run:()=>X(r.deleteForAll,r.deleteHint,()=>Kr(u))},!a&&{icon:"Flag",label:r.report,isDanger:!0,run:()=>Xr(f)}];lt(t,r.messageOptions,k,x=>v&&s`<${un} message=${e} close=${x} />`)}var Ce=J({});function wn(t,e){if(_(e)?.kind!=="photo")return;Ce.set({...Ce.get(),[t]:e});let o=d().unsent.subscribe(n=>{n.length>0||(Ce.set({}),o())})}var bn=t=>h(Ce)[t];function vn({photo:t,children:e}){return s`
        <div class="frame" style=${zt(t)}>
            <img src=${Ft(t.blob)} alt=${t.name} />
            ${e}
        </div>
    `}var te="/me ",Qr={queued:{icon:"Clock",label:"waiting"},sent:{icon:"Check",label:"sent"},delivered:{icon:"CheckCheck",label:"delivered"},read:{icon:"CheckCheck",label:"read"},failed:{icon:"CircleAlert",label:"notSent"},unconfirmed:{icon:"CircleAlert",label:"unconfirmed"}},Qe=t=>t.isOwn?E(d().address):B(t).name;function Je(t){let e=_(t)?.kind;return e&&e!=="audio"?r[e]:t.name}function Tt(t){let{retracted:e,unsupported:o,invitesTo:n,file:i}=t,a=t.text.startsWith(te)?`${Qe(t)} ${t.text.slice(te.length)}`:t.text;return e?{icon:"Ban",text:e.by==="moderator"?r.removedByAdmin:r.deleted}:at(t)?{icon:"Ban",text:r.youBlocked}:o?{icon:o==="call"?"Phone":"Lock",text:r[o]}:n?{icon:"Users",text:r.groupInvitation}:i?{icon:_(i)?.icon??"FileText",text:a||Je(i)}:a?{text:a}:{icon:"Info",text:r.unknownContent}}function Vt({message:t}){h(d().people.blocked);let{icon:e,text:o}=Tt(t);return s`
        ${e&&s`<${I} name=${e} />`}
        <bdi>${o.slice(0,300)}</bdi>
    `}function Se({state:t,detail:e}){let{icon:o,label:n}=Qr[t];return s`<span class="state ${t}"><${I} name=${o} label=${e??r[n]} /></span>`}function Ee(t,{address:e,isGroup:o}){return o?t.length>1?r.severalTyping:C(r.nameTyping,{name:Ht(e,t[0])}):r.typing}function Ae({message:t,caption:e,replyTo:o,title:n}){h(d().people.blocked);let i=t&&ot(t).find(pt),a=t&&{...t,text:e||t.text},c=o?.isRetracted?r.deleted:o?.text||"…";return s`
        <span class="row-text">
            <bdi class="name">${n||(t?B(t).name:r.earlierMessage)}</bdi>
            <span class="detail">${a?s`<${Vt} message=${a} />`:c}</span>
        </span>
        ${i&&s`<${xe} loading="lazy" link=${i.url} alt="" />`}
    `}var Ye=/\.(avif|bmp|gif|hei[cf]|jfif|jpe?g|png|webp)$/i,Jr=/Exif|eXIf|EXIF|exif/,Yr=/^.PNG[^]*acTL|^RIFF[^]*ANIM/,yn=3e6,Zr=1e6,kn=t=>Ye.test(t.name)||t.type==="image/jpeg",Ze=async t=>Jr.test(await t.text());async function ti(t){let e=new Uint8Array(await t.arrayBuffer()),o=new DataView(e.buffer);for(let n=12;n+8<e.length;){let i=String.fromCharCode(...e.subarray(n,n+4)),a=o.getUint32(n+4,!0);i==="VP8X"&&(e[n+8]&=-13),(i==="EXIF"||i==="XMP ")&&e.fill(0,n+8,n+8+a).set(new TextEncoder().encode("JUNK"),n),n+=8+a+a%2}return new Blob([e],{type:"image/webp"})}function ei(t){let{data:e}=t.getImageData(0,0,t.canvas.width,t.canvas.height);for(let o=3;o<e.length;o+=4)if(e[o]<255)return!0;return!1}async function oi(t,e){let o=Math.min(1,Math.sqrt(yn/(t.width*t.height))),[n,i]=[t.width,t.height].map(u=>Math.max(1,Math.round(u*o))),a=he(n,i);a.drawImage(t,0,0,n,i);let c=e.type!=="image/jpeg"&&ei(a),l=await ge(a,c?"image/png":"image/jpeg");return{name:l.type===e.type&&Ye.test(e.name)?e.name:e.name.replace(Ye,"")+(c?".png":".jpg"),blob:l,width:n,height:i}}async function xn(t){let e=await $e(t),o={name:t.name,blob:t,width:e.width,height:e.height},n=await t.slice(0,256).text(),i=Yr.test(n),a=e.width*e.height<=yn&&t.size<=Zr,c=/\.(gif|jpe?g|png|webp)$/i.test(t.name);return n.startsWith("GIF8")?o:i&&n.startsWith("RIFF")?{...o,blob:await ti(t)}:(i||a)&&c&&!await Ze(t)?o:{...await oi(e,t),original:o}}var ni=3e3,dt=Nt(()=>J({files:[],preparations:0,wantsOriginals:!1,warnings:[]}));function mt(t,e){let o=dt(t);o.set({...o.get(),...e(o.get())})}var ee=(t,e)=>mt(t,({files:o})=>({files:[...o,e]}));function On(t){let{files:e,wantsOriginals:o}=dt(t).get();return mt(t,()=>({files:[],wantsOriginals:!1,warnings:[]})),e.map(n=>o&&n.original||n)}async function ri(t){let e=Object.assign(document.createElement("video"),{preload:"metadata",src:URL.createObjectURL(t)});return await new Promise(o=>{e.onloadedmetadata=e.onerror=o,setTimeout(o,ni)}),URL.revokeObjectURL(e.src),{width:e.videoWidth,height:e.videoHeight}}async function ii(t,e){let o={name:t.name,blob:t};if(_(t)?.kind==="video")return{...o,...await ri(t)};if(!kn(t))return o;try{return await xn(t)}catch{return await Ze(t).catch(()=>!0)&&e(C(r.locationKept,{name:t.name})),o}}async function Cn(t,e){let o=d().maxFileBytes()??1/0,n=i=>mt(t,({warnings:a})=>({warnings:[...a,i]}));mt(t,({preparations:i})=>({preparations:i+1,warnings:[]}));for(let i of e){let a=await ii(i,n);a.blob.size>o?n(C(r.fileTooLarge,{name:i.name,size:se(o)})):ee(t,a)}mt(t,({preparations:i})=>({preparations:i-1}))}function Sn(t){let[e,o]=y(t.draft.get),n=P({count:0,newest:"",queue:Promise.resolve()}).current;b(()=>t.draft.subscribe(()=>n.count>0||o(t.draft.get())),[]),b(()=>()=>t.setTyping(!1),[]);function i(a){o(a),t.setTyping(a!==""),n.newest=a,n.count++,n.queue=n.queue.then(()=>a===n.newest?t.setDraft(a):void 0).catch(console.warn).finally(()=>n.count--)}return[e,i]}var si=864e5,ai=1e4,ci=new Intl.DateTimeFormat(St,{timeStyle:"short"}),li=new Intl.DateTimeFormat(St,{weekday:"long"}),mi=new Intl.DateTimeFormat(St,{dateStyle:"short"}),ui=new Intl.DateTimeFormat(St,{dateStyle:"long"}),nt=t=>new Date(t).setHours(0,0,0,0);function En(){let[,t]=y(nt(Date.now()));b(()=>{let e=setInterval(()=>t(nt(Date.now())),ai);return()=>clearInterval(e)},[])}var An=t=>Math.round((nt(Date.now())-nt(t))/si),oe=t=>ci.format(t);function Pt(t,e=ui){let o=An(t);return o===0?r.today:o===1?r.yesterday:(o>0&&o<7?li:e).format(t)}var Le=t=>An(t)===0?oe(t):Pt(t,mi),Me=t=>`${Math.floor(t/60)}:${String(Math.floor(t%60)).padStart(2,"0")}`;var Ln=[1,1.5,2],Mn=J(1),to;function Te({url:t,onError:e}){let o=P(null),n=rt(),{paused:i=!0,currentTime:a=0,duration:c=0}=o.current??{},l=Number.isFinite(c)?c:0,m=h(Mn),u=`${m.toLocaleString(St)}×`,f=()=>Mn.set(Ln[Ln.indexOf(m)+1]??1);b(()=>{o.current&&(o.current.playbackRate=o.current.defaultPlaybackRate=m)},[m]);function p(){to?.pause(),!(!i||!o.current)&&(to=o.current,to.play().catch(console.warn))}function g({target:w}){o.current&&(o.current.currentTime=w.valueAsNumber)}let $={onPlay:n,onPause:n,onTimeUpdate:n,onDurationChange:n,onError:e};return s`
        <div class="voice" role="group" aria-label=${r.voice}>
            <audio ref=${o} src=${t} preload="metadata" ...${$}></audio>
            <${O}
                icon=${i?"Play":"Pause"}
                label=${i?r.play:r.pause}
                look="primary"
                onClick=${p}
            />
            <input type="range" aria-label=${r.position} max=${l} step="any" value=${a} onInput=${g} />
            <small>${Me(a||l)}</small>
            <button class="chip" aria-label="${r.speed} ${u}" title=${r.speed} onClick=${f}>
                ${u}
            </button>
        </div>
    `}function Tn({onFiles:t}){let[e,o]=y(!1);function n(i,a){o(!1),a?.files.length&&(i.preventDefault(),t([...a.files]))}return G(window,"paste",i=>{let{clipboardData:a}=i;a?.getData("text/html")&&a.getData("text/plain")||n(i,a)}),G(window,"drop",i=>n(i,i.dataTransfer)),G(window,"dragleave",i=>i.relatedTarget||o(!1)),G(window,"dragover",i=>{i.dataTransfer?.types.includes("Files")&&(i.preventDefault(),o(!0))}),e&&s`<div class="drop-target"><${q} icon="Paperclip" text=${r.dropHere} /></div>`}function fi({file:t}){let e=Ft(t.blob),o=_(t);return o?.kind==="photo"?s`<img src=${e} alt=${t.name} />`:o?.kind==="voice"?s`<${Te} url=${e} />`:s`
        <${I} name=${o?.icon??"FileText"} />
        <small class="name">${t.name}</small>
    `}function Pn({address:t}){let{files:e,preparations:o,wantsOriginals:n,warnings:i}=h(dt(t)),a=c=>mt(t,()=>c);return s`
        ${i.length>0&&s`
            <div class="note warning" role="alert">
                <p>${i.join(" ")}</p>
                <${O} icon="X" label=${r.close} onClick=${()=>a({warnings:[]})} />
            </div>
        `}
        ${e.length+o>0&&s`
            <div class="tray">
                <ul aria-label=${r.attachments}>
                    ${e.map(c=>s`
                        <li key=${c} class=${_(c)?.kind==="voice"?"recorded":""}>
                            <${fi} file=${c} />
                            <${O}
                                icon="X"
                                label=${r.remove}
                                onClick=${()=>a({files:e.filter(l=>l!==c)})}
                            />
                        </li>
                    `)}
                    ${o>0&&s`<li><${Q} /></li>`}
                </ul>
                ${e.some(({original:c})=>c)&&s`
                    <label class="choice">
                        <input
                            type="checkbox"
                            checked=${n}
                            onChange=${()=>a({wantsOriginals:!n})}
                        />
                        <span class="row-text">${r.sendOriginals}<small>${r.originalsHint}</small></span>
                    </label>
                `}
            </div>
        `}
    `}var pi=6;function eo(t,e){let o=[...N(e).get()].sort((a,c)=>W(c).length-W(a).length),n=[],i=0;for(let{index:a}of t.matchAll(/\B@/g)){let c=t.slice(a+1),l=f=>c.startsWith(f)&&!/\w/.test(c.charAt(f.length)),m=o.find(f=>l(W(f)));if(!m||a<i)continue;i=a+1+W(m).length;let u=D(e).isPublic&&m.nickname?void 0:m.address;n.push({address:u,nickname:m.nickname,start:a,end:i})}return n}function In(t,e,o){let[n,i]=y(0),[a,c]=y(!1),l=e.match(/\B@[^\s@]*$/)?.[0]??"";b(()=>{i(0),c(!1)},[l]);let u=(l&&!a?N(t).get():[]).filter(g=>!et(g)&&Et(W(g),l.slice(1))).slice(0,pi);if(u.length===0)return;let f=g=>o(`@${W(g)} `,l.length),p=()=>f(u[n]??u[0]);return{attributes:{"aria-controls":"mentions","aria-activedescendant":`mention-${n}`},keys:{ArrowDown:()=>i((n+1)%u.length),ArrowUp:()=>i((n+u.length-1)%u.length),Enter:p,Tab:p,Escape:()=>c(!0)},list:s`
            <div id="mentions" class="mentions" role="listbox" aria-label=${r.members}>
                ${u.map((g,$)=>s`
                    <div
                        id="mention-${$}"
                        class="row"
                        role="option"
                        aria-selected=${$===n}
                        onClick=${()=>f(g)}
                    >
                        <${K} address=${g.address} name=${W(g)} detail="" />
                    </div>
                `)}
            </div>
        `}}var Rn="audio/mp4;codecs=mp4a.40.2";async function di(t){let o=(await new OfflineAudioContext(1,1,16e3).decodeAudioData(await t.arrayBuffer())).getChannelData(0),n=new Uint8Array(44+o.length*2),i=new DataView(n.buffer),a=(m,u)=>m+(u<<16),c=["fmt ",16,a(1,1),16e3,16e3*2,a(2,16)];return["RIFF",n.length-8,"WAVE",...c,"data",o.length*2].forEach((m,u)=>{typeof m=="string"?n.set(new TextEncoder().encode(m),u*4):i.setUint32(u*4,m,!0)}),o.forEach((m,u)=>{i.setInt16(44+u*2,Math.max(-1,Math.min(1,m))*32767,!0)}),new Blob([n],{type:"audio/wav"})}async function $i(t,e){if(e)return{name:"voice-message.m4a",blob:t.slice(0,t.size,"audio/mp4")};try{return{name:"voice-message.wav",blob:await di(t)}}catch{return{name:`voice-message.${t.type.includes("ogg")?"ogg":t.type.includes("mp4")?"m4a":"weba"}`,blob:t}}}async function Dn(){let t=MediaRecorder.isTypeSupported(Rn),e=await navigator.mediaDevices.getUserMedia({audio:!0}),o=()=>e.getTracks().forEach(m=>m.stop()),n;try{n=new MediaRecorder(e,t?{mimeType:Rn}:{}),n.start()}catch(m){throw o(),m}let i=[];n.ondataavailable=({data:m})=>i.push(m);let a=new Promise(m=>n.onstop=m);function c(){n.state!=="inactive"&&n.stop(),o()}async function l(){c(),await a;let m=new Blob(i,{type:i[0]?.type});return m.size>0?$i(m,t):void 0}return{stop:c,finish:l}}var hi=900;function Fn({address:t,onSend:e,onClose:o}){let n=z(Dn,[]),{value:i,error:a}=j(()=>n,[]),[c,l]=y(0),m=P(null),u=P("keep");async function f({stop:$,finish:w}){if(u.current==="discard")return $();mt(t,({preparations:k})=>({preparations:k+1}));let v=await w();mt(t,({preparations:k})=>({preparations:k-1})),v&&ee(t,v),v&&u.current==="send"&&e()}let p=$=>()=>{u.current=$,o()};b(()=>()=>{n.then(f,console.warn)},[]),b(()=>{a&&bt(r.noMicrophone),(a||c>=hi)&&o()},[a,c]),b(()=>{if(!i)return;m.current?.querySelectorAll("button")[2].focus();let $=Date.now(),w=setInterval(()=>l(Math.round((Date.now()-$)/1e3)),1e3);return()=>clearInterval(w)},[i]);let g=!i;return s`
        <div ref=${m} class="composer-row">
            <div class="composer-box">
                <${O} icon="Trash2" label=${r.discard} onClick=${p("discard")} />
                <p class="recording" role="timer">
                    ${i?`${r.recording} ${Me(c)}`:r.loading}
                </p>
                <${O} icon="Square" label=${r.stopRecording} disabled=${g} onClick=${p("keep")} />
            </div>
            <${O}
                icon="SendHorizontal"
                label=${r.send}
                look="primary"
                disabled=${g}
                onClick=${p("send")}
            />
        </div>
    `}function Nn({address:t,text:e,placeholder:o,field:n,keys:i,onChange:a}){let c=In(t,e.slice(0,n.current?.selectionStart),m),l=rt();function m(p,g=0){let $=n.current;$&&($.setRangeText(p,$.selectionStart-g,$.selectionEnd,"end"),$.focus(),a($.value))}function u(p){let $=(c?.keys??i)[p.key];!$||p.shiftKey||Eo(p)||(p.preventDefault(),$())}let f=p=>be(p,g=>m(g),n.current);return s`
        ${c?.list}
        <${O} icon="Smile" label=${r.emoji} onClick=${f} />
        <div class="growing" data-text=${e}>
            <textarea
                ref=${n}
                rows="1"
                dir="auto"
                autocomplete="off"
                aria-label=${r.message}
                placeholder=${o}
                value=${e}
                onInput=${()=>a(n.current?.value??"")}
                onKeyDown=${u}
                onKeyUp=${c&&l}
                onClick=${l}
                ...${c?.attributes}
            ></textarea>
        </div>
    `}function gi(t){let{groups:e}=d();D(t).isGroup&&e.invitations.get().some(({group:n})=>n===t)&&e.join(t).catch(console.warn)}function wi({address:t,timeline:e,onShowNewest:o}){let n=d().conversation(t),i=Mt(t),a=h(i),[c,l]=Sn(n),m=a?.kind==="edit",u=a?.text??c,f=m?k=>i.set({...a,text:k}):l,p=u.trim();async function g(k){let{attachment:x}=k,L=n.send(k,He).then(S=>x&&wn(S,x));await T(L)||(k.text&&l(k.text),x&&ee(t,x))}function $(){let k=On(t).map(x=>({attachment:x}));p&&k.push({...k.pop(),text:p,mentions:eo(p,t)}),k.length!==0&&(k[0].replyTo=a?.message,u&&l(""),i.set(void 0),o(),k.forEach(g),gi(t))}async function w(k){if(!p&&!k.file)return;let x=eo(p,t),L=()=>n.edit(k,p,x.length>0?{mentions:x}:{});(p===k.text||await T(L()))&&i.set(void 0)}async function v(){let{files:k,preparations:x}=dt(t).get();if(x>0||!(p||m||k.length>0))return;let L=Io(t,e.get().messages);L&&!await L||await(m?w(a.message):$())}return{intent:a,isEdit:m,text:u,setText:f,submit:v}}function Bn(t){let{address:e,timeline:o}=t,{intent:n,isEdit:i,text:a,setText:c,submit:l}=wi(t),{files:m,preparations:u}=h(dt(e)),{messages:f}=h(o),[p,g]=y(!1),$=P(null),w=P(l);w.current=l;let v=()=>Mt(e).set(void 0),k=n&&(f.find(({key:V})=>V===n.message.key)??n.message);b(()=>{k?.retracted&&v()},[k]),b(()=>{(n||!At())&&$.current?.focus()},[n?.kind,n?.message,m,p]);function x(){let V=f.filter(Xe).at(-1);V&&ye(V)}let L=V=>Cn(e,V),S=!a.trim()&&m.length===0&&u===0&&!i,A={Enter:!At()&&l,Escape:v,ArrowUp:S&&!n&&x};Jo();let Z=m.length>0?r.caption:r[Qo(e)?"encrypted":"message"],Ot=s`
        <div class="composer-row">
            <div class="composer-box">
                <${Nn} onChange=${c} ...${{address:e,text:a,placeholder:Z,field:$,keys:A}} />
                <${Go} address=${e} />
                ${!i&&s`<${Lo} icon="Paperclip" label=${r.attach} multiple onFiles=${L} />`}
            </div>
            ${S?s`<${O} icon="Mic" label=${r.record} look="primary" onClick=${()=>g(!0)} />`:s`<${bi} isEdit=${i} disabled=${u>0} onClick=${l} />`}
        </div>
    `,Rt={address:e,onSend:()=>w.current(),onClose:()=>g(!1)};return s`
        <div class="composer">
            <${Uo} address=${e} messages=${f} />
            ${n&&s`<${vi} kind=${n.kind} message=${k} messages=${f} onCancel=${v} />`}
            <${Pn} address=${e} />
            ${p?s`<${Fn} ...${Rt} />`:Ot}
        </div>
        <${Tn} onFiles=${L} />
    `}function bi({isEdit:t,...e}){return s`
        <${O}
            icon=${t?"Check":"SendHorizontal"}
            label=${t?r.save:r.send}
            look="primary"
            onMouseDown=${o=>o.preventDefault()}
            ...${e}
        />
    `}function vi({kind:t,message:e,messages:o,onCancel:n}){let i={message:e,caption:jt(e,o)?.text,title:t==="edit"&&r.editMessage};return s`
        <div class="intent">
            <${I} name=${t==="edit"?"Pencil":"Reply"} label=${r[t]} />
            <div class="quote"><${Ae} ...${i} /></div>
            <${O} icon="X" label=${r.cancel} onClick=${n} />
        </div>
    `}var oo=J(!1);function _n(){let t=()=>oo.set(!1);oo.set(!0),d().reconnect(),d().ping().then(t,t)}function no(){let{state:t}=h(d().status);return h(oo)||t==="offline"}function Pe(){let t=no();return s`
        <div class="connection" role="status">
            ${t&&s`
                <div class="note warning">
                    <${I} name="WifiOff" />
                    <p>${r.offline}</p>
                    <button class="link" onClick=${d().reconnect}>${r.reconnect}</button>
                </div>
            `}
        </div>
    `}var yi=30,xt=J(!1);async function Gn(){xt.set(await d().people.mayInvite())}function It(t){M(r.invite,()=>s`<${xi} group=${t} />`)}async function ki(t){let{conversations:e,groups:o}=d(),n=e.get()?.filter(({address:c,isGroup:l,left:m})=>l&&!m&&it(c))??[],i=n.slice(0,yi).map(({address:c})=>c),a=await Promise.all(i.map(c=>o.rights(c).catch(console.warn)));return n.filter(({address:c},l)=>c===t||a[l]?.mayInvite)}function xi({group:t=""}){let[e,o]=y(""),[n,i]=y(t),{value:a=t?[D(t)]:[]}=j(()=>ki(t),[]);if(e)return s`<${Oi} url=${e} />`;let c=async()=>o(await d().people.invitationLink({group:n||void 0}));return s`
        <${H} action=${r.createLink} errors=${{"not-allowed":"inviteFailed"}} onSubmit=${c}>
            <p>${r.inviteHint}</p>
            ${a.length>0&&s`
                <label class="field">
                    ${r.alsoAddTo}
                    <select
                        value=${n}
                        onChange=${({target:l})=>i(l.value)}
                    >
                        <option value="">${r.noGroup}</option>
                        ${a.map(({address:l,name:m})=>s`<option value=${l}>${E(l,m)}</option>`)}
                    </select>
                </label>
            `}
        <//>
    `}function Oi({url:t}){let e=P(null);b(()=>e.current?.focus(),[]);let o=()=>navigator.share({url:t}).catch(console.warn);return s`
        <div class="form">
            <p>${r.sendLink}</p>
            <p class="invitation">${t}</p>
            <div class="buttons">
                ${"share"in navigator&&s`
                    <button class="button" onClick=${o}>
                        <${I} name="Share2" />
                        ${r.share}
                    </button>
                `}
                <button ref=${e} class="button primary" onClick=${()=>vt(t)}>
                    <${I} name="Copy" />
                    ${r.copyLink}
                </button>
            </div>
        </div>
    `}function Un({group:t,isPublic:e}){let[o,n]=e?[r.makePrivate,r.makePrivateHint]:[r.makePublic,r.makePublicHint];return s`<${R} icon=${e?"Lock":"Users"} label=${o} onClick=${()=>X(o,n,()=>d().groups.setPublic(t,!e))} />`}var Ci=20,$t=new Map;Ct.subscribe(()=>$t.clear());function ro(t){let e=$t.get(t)??d().conversation(t).timeline({events:!0});if($t.delete(t),$t.set(t,e),$t.size>Ci){let[o]=$t.keys();$t.get(o)?.close(),$t.delete(o)}return e}function Hn(t,e){let n=z(()=>e?d().conversation(t).timeline({around:e,events:!0}):ro(t),[t,e]);return b(()=>()=>{!e&&!n.get().error||(e||$t.delete(t),n.close())},[n]),n}var Si={invalid:"noSuchGroup","item-not-found":"noSuchGroup",conflict:"nameTaken","not-authorized":"needsPassword"},ne=()=>M(r.newGroup,()=>s`<${Ei} />`,"tall"),Wn=()=>M(r.joinGroup,()=>s`<${zn} />`);function Ie(t){let{isGroup:e,left:o}=D(t);e&&!o?F(t):M(r.joinGroup,()=>s`<${zn} group=${t} />`)}function jn(t){M(r.addMembers,e=>s`<${Ai} group=${t} close=${e} />`,"tall")}function Ei(){let[t,e]=y([]);async function o({name:n}){let i=t.map(({address:a})=>a);await Jt(await d().groups.create({name:n.trim(),members:i}))}return s`
        <${H} action=${r.createGroup} onSubmit=${o}>
            <${Qt} label=${r.groupName} />
            <${Zt} selected=${t} onChange=${e} />
        <//>
    `}function zn({group:t}){let[e,o]=y(!1);async function n({address:i,nickname:a,password:c}){try{await d().groups.join(ut(i),{nickname:a.trim(),password:c})}catch(l){throw ce(l)==="not-authorized"&&o(!0),l}await Jt(ut(i))}return s`
        <${H} action=${r.join} errors=${Si} onSubmit=${n}>
            <${gt}
                label=${r.groupAddress}
                name="address"
                defaultValue=${t}
                inputmode="email"
                autocapitalize="none"
                autocomplete="off"
                autofocus
            />
            <${Qt} label=${r.nameInGroup} name="nickname" defaultValue=${E(d().address)} />
            ${e&&s`<${gt} label=${r.password} name="password" type="password" autocomplete="off" />`}
        <//>
    `}function Ai({group:t,close:e}){let[o,n]=y([]),i=h(N(t)).map(({address:m})=>m),a=h(ro(t)).messages.flatMap(({event:m})=>m?.address??[]),c=it(t)?[...new Set(a)].map(m=>({address:m})):[];async function l(){await Promise.all(o.map(({address:m})=>d().groups.invite(t,m))),await ft(t),e(),o.length>0&&bt(r.invited)}return s`
        <${H} action=${r.add} onSubmit=${l}>
            <${Zt} selected=${o} onChange=${n} suggested=${c} excluded=${i} />
        <//>
    `}var io=t=>tt.get().address===t&&Gt();function Re(t){M(r.leaveGroup,e=>s`<${Li} summary=${t} close=${e} />`)}function qn({address:t,name:e}){X(r.deleteGroup,C(r.deleteGroupHint,{name:E(t,e)}),async()=>{await d().groups.delete(t),io(t)})}function Li({summary:t,close:e}){let{address:o,name:n,isPublic:i}=t;j(()=>ft(o),[]);let a=h(Lt(o))?.isLastOwner,c=h(N(o)).filter(u=>!et(u)),l=c.filter(({assignableRoles:u})=>a&&u.includes("owner"));l.sort((u,f)=>Number(Ut(f))-Number(Ut(u)));async function m({successor:u}){u&&await d().groups.setRole(o,u,"owner"),await d().groups.leave(o),e(),io(o)}if(a&&c.length===0&&!i){let u=()=>d().groups.delete(o).then(e).then(()=>io(o));return s`
            <${H} action=${r.deleteGroup} isDanger onCancel=${e} onSubmit=${u}>
                <p>${r.onlyMember} ${C(r.deleteGroupHint,{name:E(o,n)})}</p>
            <//>
        `}return s`
        <${H} action=${r.leaveGroup} isDanger onCancel=${e} onSubmit=${m}>
            <p>${C(r.leaveHint,{name:E(o,n)})} ${!i&&r.leavePrivateHint}</p>
            ${l.length>0&&s`
                <label class="field">
                    ${r.nextOwner}
                    <select name="successor">
                        ${l.map(u=>s`<option value=${u.address}>${W(u)}</option>`)}
                    </select>
                </label>
            `}
        <//>
    `}var Vn=t=>M(r.groupInfo,()=>s`<${Ii} group=${t} />`,"drawer");function Mi(t,e){let{groups:o}=d(),{address:n="",nickname:i="",isMuted:a,assignableRoles:c,mayBeMuted:l}=e,m=W(e),u=()=>ft(t),f=$=>c.includes($),p=$=>()=>o.setRole(t,n,$).then(u),g=D(t).isPublic?"banned":"none";return[{icon:"MessageCircle",label:r.sendMessage,run:()=>F(n||`${t}/${i}`)},f("admin")&&{icon:"Shield",label:r.makeAdmin,run:p("admin")},f("member")&&Ut(e)&&{icon:"Shield",label:r.dismissAdmin,run:p("member")},f("owner")&&{icon:"Crown",label:r.makeOwner,run:()=>X(r.makeOwner,C(r.makeOwnerHint,{name:m}),p("owner"))},l&&{icon:a?"Mic":"MicOff",label:a?r.allowWriting:r.muteMember,run:()=>o.setMuted(t,e,!a).then(u)},f(g)&&{icon:"UserMinus",label:r.removeMember,isDanger:!0,run:()=>X(r.removeMember,C(r.removeMemberHint,{name:m}),p(g))}]}function Ti({group:t,member:e}){let o=W(e),n=C(r.optionsFor,{name:o}),i=a=>lt(a,n,Mi(t,e));return s`
        <li class="row">
            <${K} address=${e.address} name=${o} detail=${et(e)?r.you:e.address} />
            ${e.isMuted&&s`<${I} name="MicOff" label=${r.muted} />`}
            ${Ut(e)&&s`<span class="chip">${e.role==="owner"?r.owner:r.admin}</span>`}
            ${!et(e)&&s`<${Y} label=${n} onClick=${i} />`}
        </li>
    `}function so({group:t}){let e=h(Lt(t))?.mayInvite,o=h(xt)&&e&&it(t);return s`
        ${e&&s`<${R} icon="UserPlus" label=${r.addMembers} onClick=${()=>jn(t)} />`}
        ${o&&s`<${R} icon="Link" label=${r.inviteByLink} onClick=${()=>It(t)} />`}
    `}function Pi({group:t}){let e=h(N(t)),{error:o,isLoading:n}=j(()=>ft(t),[t]);return s`
        <div class="section">
            <h3>${r.members}${e.length>0&&` (${e.length})`}</h3>
            <${so} group=${t} />
            ${o&&s`<p class="problem" role="alert">${_t(o)}</p>`}
            ${n&&e.length===0&&s`<${Q} />`}
            <ul aria-label=${r.members}>
                ${e.map(i=>s`<${Ti} key=${i.address??i.nickname} group=${t} member=${i} />`)}
            </ul>
        </div>
    `}function Ii({group:t}){h(d().conversations);let e=D(t),o=h(Lt(t)),n=o?.mayEdit&&!e.left,i=()=>qn(e);async function a(c){await d().groups.setProfile(t,c),await Co(t)}return s`
        <${we} address=${t} name=${e.name} isGroup onName=${n&&a} onPicture=${n&&a} />
        ${!e.left&&s`
            <${Pi} group=${t} />
            <div class="section">
                <h3>${e.isPublic?r.publicGroup:r.privateGroup}</h3>
                ${n&&s`<${Un} group=${t} isPublic=${e.isPublic} />`}
                <${R} icon="Copy" label=${r.copyAddress} onClick=${()=>vt(t)} />
                <${R} icon="LogOut" label=${r.leaveGroup} isDanger onClick=${()=>Re(e)} />
                ${o?.mayDelete&&s`
                    <${R} icon="Trash2" label=${r.deleteGroup} isDanger onClick=${i} />
                `}
            </div>
        `}
    `}function De(t){let{address:e,name:o,pinned:n,muted:i,archived:a,markedUnread:c,unread:l,latest:m,isGroup:u,left:f}=t,p=d().conversation(e),g=()=>tt.get().address===e&&Gt();async function $(){m&&p.markRead(m),c&&await p.setFlags({markedUnread:!1})}function w(){return g(),p.setFlags({markedUnread:!0})}function v(){let L=C(r.deleteChatHint,{name:E(e,o)});X(r.deleteChat,L,()=>p.delete().then(g))}let k=l>0||c?{icon:"CheckCheck",label:r.markRead,run:$}:{icon:"MessageSquareDot",label:r.markUnread,run:w},x=!!m||u;return[x&&{icon:n?"PinOff":"Pin",label:n?r.unpin:r.pin,run:()=>p.setFlags({pinned:!n})},{icon:i?"Bell":"BellOff",label:i?r.unmute:r.mute,run:()=>p.setFlags({muted:!i})},x&&{icon:a?"ArchiveRestore":"Archive",label:a?r.unarchive:r.archive,run:()=>p.setFlags({archived:!a}).then(()=>a||g())},x&&k,u&&!f&&{icon:"LogOut",label:r.leaveGroup,isDanger:!0,run:()=>Re(t)},x&&{icon:"Trash2",label:r.deleteChat,isDanger:!0,run:v}]}var Ri=20;function re({chats:t,label:e=r.chats,onOpen:o}){let{address:n}=h(tt),[i,a]=y(Ri);ie(()=>a(1/0),[]);let c=t.slice(0,i);return s`
        <ul aria-label=${e} onClick=${o}>
            ${c.map(l=>s`<${Di} key=${l.address} summary=${l} isOpen=${l.address===n} />`)}
        </ul>
    `}function Di({summary:t,isOpen:e}){let{address:o,isGroup:n,latest:i,muted:a,pinned:c,unread:l,markedUnread:m}=t,u=st(o,t.name),f=C(r.optionsFor,{name:u}),p=$=>lt($,f,De(t));return z(()=>s`
        <li class=${U("chat-row",{unread:l||m,muted:a})}>
            <button class="row" aria-current=${e} onClick=${()=>F(o)} ...${me(p)}>
                <${ct} address=${o} name=${u} isGroup=${n} />
                <span class="row-text">
                    <span class="line">
                        <bdi class="name">${u}</bdi>
                        ${i&&s`<time>${Le(i.time)}</time>`}
                    </span>
                    <span class="line">
                        <span class="detail"><${Fi} summary=${t} isOpen=${e} /></span>
                        ${a&&s`<${I} name="BellOff" label=${r.muted} />`}
                        ${c&&s`<${I} name="Pin" label=${r.pinned} />`}
                        ${(l>0||m)&&s`<${ao} count=${m?0:l} />`}
                    </span>
                </span>
            </button>
            <${Y} icon="ChevronDown" label=${f} onClick=${p} />
        </li>
    `,[t,e,u,nt(Date.now())])}function ao({count:t}){let e=t>99?"99+":t||"";return s`<span class="badge" role="img" aria-label=${C(r.unreadCount,{count:e}).trim()}>${e}</span>`}function Fi({summary:{address:t,latest:e,isGroup:o,left:n},isOpen:i}){let a=d().conversation(t),c=h(a.typing),[l]=h(dt(t)).files,m=h(a.draft)||l&&(_(l)?.kind==="voice"?r.voice:l.name);return h(N(t)),n?r.notMember:c.length>0?s`<em>${Ee(c,{address:t,isGroup:o})}</em>`:m&&!i?s`
            <em>${r.draft}</em>
            ${` ${m}`}
        `:e?s`
        ${e.isOwn&&e.state!=="sent"&&s`<${Se} state=${e.state} />`}
        ${(o||e.isOwn)&&s`
            <bdi>${B(e).name}</bdi>
            ${": "}
        `}
        <${Vt} message=${e} />
    `:r.noMessages}var Xn=16;function Kn(t,e){let o=async()=>t?d().search(t,{conversation:e}):[],[n,i]=y(0);b(()=>d().onRetraction(()=>i(l=>l+1)),[]);let{value:a=[],...c}=j(o,[t,n],Ge);return{messages:a,...c}}function Qn({query:t,onOpen:e}){let o=h(d().conversations)??[],{found:n,isLoading:i}=Yt(t),a=Kn(t),c=o.filter(({address:m,name:u})=>m===t||Et(E(m,u),t)),l=n.filter(m=>!c.some(({address:u})=>u===m.address));return s`
        ${c.length>0&&s`
            <h3>${r.chats}</h3>
            <${re} chats=${c} onOpen=${e} />
        `}
        <${Wt} people=${l} onOpen=${e} />
        <${Yn} query=${t} ...${a} hasOthers=${i||c.length+l.length>0} />
        <${Be} />
    `}var Jn=t=>M(r.searchChat,()=>s`<${Ni} address=${t} />`,"drawer");function Ni({address:t}){let[e,o]=y(""),n=Kn(e.trim(),t);return s`
        <${wt} label=${r.search} value=${e} onChange=${o} autofocus />
        <div class="picker">
            <${Be} address=${t} />
            ${e.trim()&&s`<${Yn} query=${e.trim()} ...${n} />`}
        </div>
    `}function Yn({query:t,messages:e,isLoading:o,error:n,hasOthers:i}){return o?s`<${Q} />`:n?s`<${q} icon="CircleAlert" text=${_t(n)} />`:e.length===0?!i&&s`<${q} icon="Search" text=${r.nothingFound} />`:s`
        <h3>${r.messages}</h3>
        <ul aria-label=${r.messages}>
            ${e.map(a=>s`<${_i} message=${a} query=${t} />`)}
        </ul>
    `}function Bi(t,e){let[o]=e.toLowerCase().split(/\s+/),n=Tt(t).text,i=[n,t.file?.name].find(m=>m?.toLowerCase().includes(o));if(!i)return n;let a=i.toLowerCase().indexOf(o),c=[...i.slice(0,a)],l=(c.length>Xn?"…":"")+c.slice(-Xn).join("");return s`
        ${l}
        <mark>${i.slice(a,a+o.length)}</mark>
        ${i.slice(a+o.length)}
    `}function _i({message:t,query:e}){let{address:o,isGroup:n,name:i}=D(t.conversation),a=st(o,i);return s`
        <li>
            <button class="row" onClick=${()=>F(o,{...t})}>
                <${ct} address=${o} name=${a} isGroup=${n} size="medium" />
                <span class="row-text">
                    <span class="line">
                        <bdi class="name">${a}</bdi>
                        <time>${Le(t.time)}</time>
                    </span>
                    <span class="detail">
                        ${(n||t.isOwn)&&`${B(t).name}: `} ${Bi(t,e)}
                    </span>
                </span>
            </button>
        </li>
    `}var Zn=t=>M(r.contactInfo,()=>s`<${Gi} address=${t} />`,"drawer");function co(t){X(r.block,C(r.blockHint,{name:E(t)}),()=>d().people.block(t))}function Gi({address:t}){let{people:e}=d(),o=h(e.contacts).find(l=>l.address===t),n=h(e.blocked).includes(t),i=({name:l})=>e.add(t,l),a=()=>T(e.add(t),r.requestSent),c=()=>X(r.removeContact,r.removeContactHint,()=>e.remove(t));return s`
        <${we} address=${t} name=${o?.name} onName=${o&&i} />
        <div class="section">
            <${R} icon="Copy" label=${r.copyAddress} onClick=${()=>vt(t)} />
            ${o?s`<${R} icon="UserMinus" label=${r.removeContact} onClick=${c} />`:s`<${R} icon="UserPlus" label=${r.addContact} onClick=${a} />`}
            ${n?s`<${R} icon="Ban" label=${r.unblock} onClick=${()=>T(pe(t))} />`:s`<${R} icon="Ban" label=${r.block} isDanger onClick=${()=>co(t)} />`}
        </div>
    `}var tr=12;function Ui({address:t,isGroup:e,left:o}){let n=h(d().conversation(t).typing),i=h(N(t)),a=h(d().people.contacts).find(m=>m.address===t),c=h(d().people.blocked).includes(t),l=no();if(!d().conversations.get())return"";if(n.length>0)return Ee(n,{address:t,isGroup:e});if(e){let m=i.filter(u=>!et(u));return o||m.length===0?r.group:[...m.slice(0,tr).map(W),m.length>tr?"…":r.you].join(", ")}return a?l||c||a.presence==="offline"?"":r[a.presence]:t}function er({summary:t}){let{address:e,isGroup:o}=t,n=d().conversations.get()?t.name:r.title,i=o?r.groupInfo:r.contactInfo,a=()=>o?Vn(e):Zn(e);function c(l){let m=!o&&!d().people.blocked.get().includes(e);lt(l,r.chatOptions,[{icon:"Info",label:i,run:a},Ho(e),...De(t),m&&{icon:"Ban",label:r.block,isDanger:!0,run:()=>co(e)}])}return s`
        <div class="bar chat-header">
            <${O} icon="ArrowLeft" label=${r.back} look="back" onClick=${Gt} />
            <h2>
                <button class="row" title=${i} onClick=${a}>
                    <${K} address=${e} name=${n} isGroup=${o} detail=${Ui(t)} />
                </button>
            </h2>
            ${t.muted&&s`<${I} name="BellOff" label=${r.muted} />`}
            <${O} icon="Search" label=${r.searchChat} onClick=${()=>Jn(e)} />
            <${Y} label=${r.chatOptions} onClick=${c} />
        </div>
    `}function or(t,e,o){let{start:n,end:i}=o.beforeDrawing(e),{isAtEnd:a}=o,[c,l]=y("idle"),[m,u]=y(""),f=rt(),p=async()=>l("idle");function g(v){c==="idle"&&(l("loading"),v().then(p,()=>l("failed")))}function $(){let v=o.nearEdges();v.top&&n===0&&e.hasOlder?g(t.loadOlder):v.bottom&&i===e.messages.length&&e.hasNewer&&g(t.loadNewer);let k=e.messages.slice(n,i).find(({key:x})=>x===o.topKey);u(k?Pt(k.time):""),o.isAtEnd!==a&&f()}function w(){o.measure();let v=o.nearEdges();v.top&&n>0||v.bottom&&i<e.messages.length?f():$()}return Kt(p),b(()=>{o.restore(),$()}),b(()=>{let v=o.element.current,k=new ResizeObserver(()=>o.restore());return v&&[v,...v.children].forEach(x=>k.observe(x)),()=>k.disconnect()},[]),{start:n,end:i,day:m,onScroll:w,retry:p,hasFailed:c==="failed"}}var Hi=100,Wi={messages:[],isLoading:!0,hasOlder:!1,hasNewer:!1},nr=({isOwn:t,event:e})=>!t&&!e;function rr(t,e,o){let{messages:n,isLoading:i,hasOlder:a}=e,[c,l]=y(!1),m=h(d().status).state==="online"&&a&&!c,u=P({count:o,key:"",label:o<Hi?r.unreadMessages:r.manyUnread}).current;if(u.count>0&&!i){let f=n.filter(nr);(f.length>=u.count||!m)&&(u.key=f.slice(-u.count)[0]?.key??"",u.count=0)}return b(()=>{u.count>0&&a&&t.loadOlder().then(()=>l(t.get()===e),()=>l(!0))},[e]),{firstUnread:u,state:u.count>0?Wi:e}}function ir({address:t,markedUnread:e},{messages:o,isLoading:n,hasNewer:i},a){let c=d().conversation(t),l=P(!0),m=P("");function u(){if(n||i||document.hidden||!l.current&&!(a&&document.hasFocus()))return;l.current=!1;let f=o.filter(nr).at(-1),p=f&&`${f.key} ${f.file?.url}`;!p||p===m.current||(m.current=p,c.markRead(f),fe(t).catch(console.warn))}b(u,[o,n,i,a]),G(window,"focus",u),G(document,"visibilitychange",u),b(()=>{e&&c.setFlags({markedUnread:!1}).catch(console.warn)},[])}function sr({address:t}){let[e,o]=y("");function n(i){i.conversation===t&&o(`${B(i).name}: ${Tt(i).text}`)}return b(()=>d().onMessage(n),[t]),ie(()=>{let i=setTimeout(()=>o(""),2e3);return()=>clearTimeout(i)},[e]),s`<div class="unseen" aria-live="polite">${e}</div>`}function ar({message:{key:t,conversation:e,event:o}}){let{type:n="joined",address:i=""}=o??{},a=N(e).get().find(u=>u.address===i),{value:c}=j(async()=>i?d().people.names([i]):void 0,[i]),l=it(e)?E(i,c?.get(i)??(a&&W(a))):i,m={joined:r.memberJoined,left:r.memberLeft,removed:r.memberRemoved}[n];return s`<p class="day event" data-key=${t}>${C(m,{name:l||r.somebody})}</p>`}var ji=4,zi=50;function cr(t,e){To({label:r.photo,look:"dialog viewer",content:o=>s`<${qi} timeline=${t} first=${e} close=${o} />`})}function qi({timeline:t,first:e,close:o}){let{messages:n,hasOlder:i}=h(t),[a,c]=y(e),[l,m]=y(1),u=P(null),f=n.flatMap(S=>ot(S).flatMap(A=>pt(A)||A.url===e.url?{message:S,file:A}:[])),p=f.findIndex(({message:S,file:A})=>S.key===a.key&&A.url===a.url);function g(S){let A=f[p+S];A&&(c({key:A.message.key,url:A.file.url}),m(1))}if(b(()=>{p<0&&o(),p===0&&i&&t.loadOlder().catch(console.warn)},[p,a]),b(()=>Mt(n[0].conversation).subscribe(S=>S&&o()),[]),G(window,"keydown",S=>{let A={ArrowLeft:-1,ArrowRight:1}[S.key],Z=u.current?.parentElement===[...document.querySelectorAll("dialog")].at(-1);A&&Z&&l===1&&g(A)}),p<0)return null;let{message:$,file:w}=f[p],v=jt($,n),{text:k}=v??$,x=S=>Oe(S,$,v,w),L=(S,A)=>({"aria-disabled":!S,onClick:()=>S&&A()});return s`
        <div ref=${u} class="bar">
            <h2 class="row-text">
                <bdi class="name">${B($).name}</bdi>
                <span class="detail">${Pt($.time)}, ${oe($.time)}</span>
            </h2>
            <${O} icon="Forward" label=${r.forward} onClick=${()=>ke($,v)} />
            <${O} icon="Download" label=${r.download} onClick=${()=>T(qt(w))} />
            <${Y} label=${r.messageOptions} onClick=${x} />
            <${O} icon="X" label=${r.close} autofocus onClick=${o} />
        </div>
        <${Vi} key=${w.url} file=${w} zoom=${l} onZoom=${m} onMove=${g} />
        ${k&&s`<p class="viewer-caption" dir="auto">${k.slice(0,300)}</p>`}
        <div class="bar viewer-tools">
            <${O} icon="ChevronLeft" label=${r.previousPhoto} ...${L(p>0,()=>g(-1))} />
            <${O} icon="ZoomOut" label=${r.zoomOut} ...${L(l>1,()=>m(l/2))} />
            <${O} icon="ZoomIn" label=${r.zoomIn} ...${L(l<ji,()=>m(l*2))} />
            <${O} icon="ChevronRight" label=${r.nextPhoto} ...${L(p<f.length-1,()=>g(1))} />
        </div>
    `}function Vi({file:t,zoom:e,onZoom:o,onMove:n}){let i=P(null),a=P(0),c=i.current,l=c&&{x:(c.scrollLeft+c.clientWidth/2)/c.scrollWidth,y:(c.scrollTop+c.clientHeight/2)/c.scrollHeight};b(()=>{let f=i.current;!f||!l||f.scrollTo(l.x*f.scrollWidth-f.clientWidth/2,l.y*f.scrollHeight-f.clientHeight/2)},[e]);function m({pointerType:f,buttons:p,movementX:g,movementY:$}){f==="mouse"&&p===1&&i.current?.scrollBy(-g,-$)}function u({clientX:f,isPrimary:p}){let g=a.current-f,$=(window.visualViewport?.scale??1)>1.01;p&&e===1&&!$&&Math.abs(g)>zi&&n(Math.sign(g))}return s`
        <div
            ref=${i}
            class=${U("stage",{zoomed:e>1})}
            style=${{"--zoom":String(e)}}
            role="group"
            aria-label=${r.photo}
            tabindex="0"
            onDblClick=${()=>o(e>1?1:2)}
            onPointerDown=${({clientX:f})=>a.current=f}
            onPointerMove=${m}
            onPointerUp=${u}
        >
            <${xe} link=${t.url} alt=${t.name} draggable=${!1} />
        </div>
    `}function Xi(t){try{return new URL(t).host}catch{return t}}function lr({file:t,message:e,timeline:o}){let n=bn(e.key),{name:i,url:a,size:c,progress:l=0}=t,[m,u]=y(""),[f,p]=y(!1),{state:g}=h(d().status);b(()=>p(!1),[g,a]);let $=_(t),w=zt(t),v=()=>p(!0),k=m===a||Xt(a??"")&&!(kt(a)&&$?.kind==="video"),x=qe($&&k&&!f?a:void 0,v),L=U("file",{frame:w}),S=V=>s`
        <${I} name=${$?.icon??"FileText"} />
        <span class="row-text">
            <bdi class="name">${Je(t)}</bdi>
            <small>${V}${c&&a?` · ${se(c)}`:""}</small>
        </span>
    `;if(!a){let V=e.state!=="failed"&&s`<progress aria-label=${r.uploading} value=${l}></progress>`;return n?s`<${vn} photo=${n}>${V}<//>`:s`<div class=${L}>${S(V||i)}</div>`}let A=Xt(a)?r.download:C(r.loadFrom,{site:Xi(a)}),[Z,Ot]=kt(a)?["button",{onClick:()=>T(qt(t))}]:["a",{href:a,download:i,target:"_blank",rel:"noopener noreferrer"}],Rt=()=>s`
        <${Z} class=${L} style=${w} ...${Ot}>${S(f?r.cannotShow:A)}<//>
    `;if(!$||f)return Rt();if(!k)return s`<button class="file" onClick=${()=>u(a)}>${S(A)}</button>`;if(!x)return s`<div class=${L} style=${w}>${S(r.loading)}</div>`;if(!w)return s`${$.kind==="audio"&&Rt()}<${Te} url=${x} onError=${v} />`;if($.kind==="video"){let V=({target:Dt})=>Dt.videoWidth===0&&v();return s`
            <video
                class="frame"
                style=${w}
                src=${x}
                aria-label=${r.video}
                controls
                playsinline
                preload="metadata"
                onLoadedData=${V}
                onError=${v}
            />
        `}return s`
        <button class="frame" style=${w} onClick=${()=>cr(o,{key:e.key,url:a})}>
            <img loading="lazy" decoding="async" src=${x} alt=${r.photo} onError=${v} />
        </button>
    `}var lo=String.raw`[^\s<>"“”„«»‹›\p{Cf}\u3000-\u303f\uff00-\uff20]`,mo=String.raw`[\p{Script=Latin}\d_-]`,Ki=String.raw`(?:${mo}{1,63}\.){1,6}(?<ending>[a-z]{2,24})(?!${mo}|://)`,Qi=new RegExp([String.raw`(?<scheme>https?://|xmpp:|mailto:)${lo}+`,String.raw`geo:(?<latitude>-?[\d.]+),(?<longitude>-?[\d.]+)${lo}*`,String.raw`(?<user>[\p{Script=Latin}\w.+-]{1,64}@)?${Ki}(?::\d+)?(?<path>/${lo}*)?`,`${mo}+`].join("|"),"giu"),Ji=/^(com|org|net|edu|gov|info|io|app|dev|eu|at|au|be|br|ca|ch|cn|de|dk|es|fr|it|jp|mx|nl|se|tv|tw|uk)$/,mr={")":"(","]":"[","}":"{"};function Yi(t){let e=i=>t.split(i).length,o=Object.fromEntries(Object.keys(mr).map(i=>[i,e(i)-e(mr[i]??"")])),n=t.length;for(;".,;:!?'’…،؛؟".includes(t[n-1])||o[t[n-1]]-- >0;)n--;return t.slice(0,n)}function ur(t){let e=[];for(let{0:o,index:n,groups:i={}}of t.matchAll(Qi)){let{scheme:a,latitude:c,longitude:l,user:m,ending:u,path:f}=i;if(!a&&!c&&!u)continue;let p=Yi(o),g=n+p.length,$=w=>e.push({start:n,end:g,url:w,isPlace:!!c});a?p.length>a.length&&$(a.toLowerCase()+p.slice(a.length)):c?$(`https://www.openstreetmap.org/?mlat=${c}&mlon=${l}&zoom=16`):(!/[/@\\.]/.test(t.charAt(n-1))||t.endsWith("..",n))&&(m?$(`mailto:${p}`):(/^www\./i.test(p)||(f?/^[a-z]+$/:Ji).test(u))&&$(`https://${p}`))}return e}var Zi={"*":"strong",_:"i","~":"s","`":"code"},ts=5,uo=t=>/\s/.test(t),fr=t=>({tag:"span",parts:[{range:[t,t+1]}]});function es(t,e,o){for(let n=e+2;n<o;n++)if(t[n]===t[e]&&!uo(t[n-1]))return n;return-1}function pr(t,[e,o]){let n=[],i=new Set,a=e;for(let c=e;c<o;c++){let[l,m]=[t[c],t[c+1]??" "],u=Zi[l];if(!u||i.has(l)||uo(m)||m===l||c>e&&!uo(t[c-1]))continue;let f=es(t,c,o);if(f<0){i.add(l);continue}let p=[c+1,f],g=u==="code"?[{range:p,isLiteral:!0}]:pr(t,p);n.push({range:[a,c]},{tag:u,parts:[fr(c),...g,fr(f)]}),a=f+1,c=f}return[...n,{range:[a,o]}]}function dr(t,e,o=0){let n=[],i=l=>t.slice(...e[l]),a=l=>o<ts&&i(l).startsWith(">"),c=!1;for(let l=0,m=0;l<e.length;l=++m){let u=/^```[^`]*$/.test(i(l))&&l+1<e.length;if(u){do m++;while(m<e.length&&i(m)!=="```");let[f,p]=e[l],$=(p-f>3?[[f+3,p],...e.slice(l+1,m)]:e.slice(l+1,m)).flatMap(w=>[{range:w,isLiteral:!0},`
`]);n.push({tag:"pre",parts:$})}else if(a(l)){for(;m+1<e.length&&a(m+1);)m++;let f=e.slice(l,m+1).map(([p,g])=>[p+(t[p+1]===" "?2:1),g]);n.push({tag:"blockquote",parts:dr(t,f,o+1)})}else{c&&n.push(`
`);for(let f of pr(t,e[l]))n.push(f)}c=!u&&!a(l)}return n}function $r(t,e=0){let o=[];for(let n of t.slice(e).split(`
`))o.push([e,e+n.length]),e+=n.length+1;return dr(t,o)}var os=new RegExp("^(?:(?:\\p{RI}{2}|\\p{Extended_Pictographic}(?:\\uFE0F|\\p{Emoji_Modifier}|\\u200D\\p{Extended_Pictographic})*) ?){1,3}$","u"),ns=/[\u0590-\u08FF\uFB1D-\uFDFF\uFE70-\uFEFC]/;function rs({url:t,isPlace:e},o){if(!t.startsWith("xmpp:"))return s`<a href=${t} target="_blank" rel="noopener noreferrer">${e?`📍 ${r.place}`:o}</a>`;let n=ut(t);if(!Bt(n))return o;function i(a){a.preventDefault(),t.includes("?join")?Ie(n):F(n)}return s`<a href=${t} onClick=${i}>${o}</a>`}function hr(t){let e=[],o=0;for(let n of ur(t))e.push(t.slice(o,n.start),rs(n,t.slice(n.start,n.end))),o=n.end;return[...e,t.slice(o)]}function gr({text:t,mentions:e},[o,n]){let i=[];for(let a of e){if(a.start<o||a.end>n)continue;let c=t.slice(a.start,a.end);i.push(hr(t.slice(o,a.start)),s`<b class="mention">${c}</b>`),o=a.end}return[...i,...hr(t.slice(o,n))]}function wr(t,e){return e.flatMap(o=>o===`
`?o:"tag"in o?s`<${o.tag}>${wr(t,o.parts)}<//>`:o.isLiteral?t.text.slice(...o.range):gr(t,o.range))}function br({message:t}){let{text:e,isUnstyled:o}=t,n=e.startsWith(te)?te.length:0,i=o?gr(t,[n,e.length]):wr(t,$r(e,n)),a=U("text",{"large-emoji":os.test(e),"two-way":ns.test(e),me:n});return s`<div class=${a} dir="auto">${n>0&&s`<b>${Qe(t)} </b>`}${i}</div>`}function vr(t){let{message:e,caption:o,original:n,originalCaption:i,isFirst:a,isTabStop:c}=t,{timeline:l,isGroup:m,mayWrite:u,members:f,onShowOriginal:p}=t,{key:g,isOwn:$,replyTo:w,retracted:v,error:k}=e,{name:x,address:L}=B(e),S=m&&a&&!$,[A]=ot(e),Z=Dt=>Oe(Dt,e,o),Ot=()=>ve(e);function Rt(Dt){At()&&!Dt.target.closest("a, button, input, video")&&Z(Dt)}return z(()=>s`
        <article
            class=${U("message",{own:$,first:a})}
            style=${A&&zt(A)}
            data-key=${g}
            data-caption=${o?.key}
        >
            ${S&&s`<${ct} address=${L} name=${x} size="small" />`}
            <div class="message-body">
                <div class=${U("bubble",{"has-file":A})} onClick=${Rt} ...${me(Z)}>
                    <bdi class=${S?"author":"unseen"} style=${de(L??x)}>${x}</bdi>
                    ${e.isForwarded&&s`<small class="forwarded"><${I} name="Forward" />${r.forwarded}</small>`}
                    ${w&&s`
                        <button class="quote" onClick=${()=>p(e)}>
                            <${Ae} message=${n} caption=${i} replyTo=${w} />
                        </button>
                    `}
                    <${is} message=${e} caption=${o} timeline=${l} />
                    <${ss} message=${o??e} members=${f} />
                </div>
                <${_o} parts=${[e,o]} />
                <${je} message=${e} mayWrite=${u} />
                ${o&&s`<${je} message=${o} mayWrite=${u} />`}
                ${k&&s`<${as} message=${e} />`}
            </div>
            ${!v&&s`
                <div class="message-tools">
                    ${u&&Ke(e,m)&&s`<${O} icon="Reply" label=${r.reply} tabindex="-1" onClick=${Ot} />`}
                    <${Y}
                        icon="Ellipsis"
                        label=${r.messageOptions}
                        tabindex=${c?0:-1}
                        onClick=${Z}
                    />
                </div>
            `}
        </article>
    `,[e,o,n,i,A,m,a,c,u,f,x])}function is({message:t,caption:e,timeline:o}){let{retracted:n,unsupported:i,invitesTo:a,file:c,text:l}=t;h(d().people.blocked);let m=a&&s`<p><button class="link" onClick=${()=>Ie(a)}>${r.openGroup}</button></p>`;if(n||i||at(t)||!(c||l)){let u=i?{call:r.callHint,encrypted:No(t)}[i]:n?.reason;return s`
            <span class="notice">
                <${Vt} message=${t} />
                ${u&&s`<small>${u}</small>`}
            </span>
            ${m}
        `}return s`
        ${ot(t).map(u=>s`<${lr} file=${u} message=${t} timeline=${o} />`)}
        ${[t,e].map(u=>u?.text&&s`<${br} message=${u} />`)}
        ${m}
    `}function ss({message:t,members:e}){let{isEdited:o,isOwn:n,retracted:i,time:a,state:c}=t;return s`
        <span class="stamp">
            ${o&&!i&&s`<span>${r.edited}</span>`}
            <${Bo} message=${t} />
            <time>${oe(a)}</time>
            ${n&&(!i||c==="queued")&&s`<${Se} ...${dn(t,e)} />`}
        </span>
    `}function as({message:t}){let e=d().conversation(t.conversation),o={failed:r.notSent,unconfirmed:r.unconfirmed},n=async()=>await Ro(t)&&e.retry(t);return s`
        <div class="failure" role="alert">
            <p>
                <b>${o[t.state]??r.changeFailed}</b>
                <br />
                ${_t(t.error)}
            </p>
            <button class="link" onClick=${()=>T(n())}>${r.retry}</button>
            <button class="link" onClick=${()=>T(e.discard(t))}>${r.discard}</button>
        </div>
    `}var cs=3e5,ls=1e3,ms=100,us=1.9,fs=1.2;function fo(t,{isOwn:e,nickname:o,sender:n,time:i}){return!t||t.event||nt(t.time)!==nt(i)?!1:t.isOwn===e&&(e||t.nickname===o&&t.sender===n)&&i-t.time<cs}function yr(t){if(!t?.file||t.text||t.replyTo||t.error||t.isForwarded)return!1;let{file:e}=t;return ot(t).length===1&&(e.url?pt(e):_(e)?.kind==="photo")}function ps(t){let e=[],o=1/0;for(let n of t)o>=us&&(e.push([]),o=0),e[e.length-1].push(n),o+=We(n.file);return o<fs?[...e.slice(0,-2),e.slice(-2).flat()]:e}function ds(t,e){if(!e||e.error&&!t.error||!t.retracted&&!!e.encryption!=!!t.encryption)return;let o=t.retracted&&e.retracted?.by===t.retracted.by&&e.time-t.time<ls;return e.captionOf===t.key||o&&fo(t,e)?e:void 0}function kr(t,{start:e,end:o},n,i){let a=f=>{let[p,g]=[t[f-1],t[f]];return yr(g)&&yr(p)&&fo(p,g)&&g.key!==n.key},c=e;for(;c>e-ms&&a(c);)c--;let l=t.slice(c,o).filter(({retracted:f,event:p})=>!f&&!p).at(-1);function m(f,p,g){let $=f.replyTo?.key&&t.find(({key:w})=>w===f.replyTo?.key);return s`
            <${vr}
                key=${f.key}
                originalCaption=${$&&jt($,t)?.text}
                isTabStop=${(g??f)===l}
                ...${{message:f,caption:g,original:$,isFirst:p,...i}}
            />
        `}let u=[];for(let f=c,p=c+1;f<o;f=p++){let[g,$]=[t[f-1],t[f]],{key:w,time:v,isOwn:k}=$;for(;p<o&&a(p);)p++;let x=t.slice(f,p),L=x.length===1?ds($,t[p]):void 0;L&&p++,(!g||nt(g.time)!==nt(v))&&u.push(s`<h3 key="day ${w}" class="day">${Pt(v)}</h3>`);let S=w===n.key||L?.key===n.key;S&&u.push(s`<h3 key="unread" class="unread-line">${n.label}</h3>`);let A=S||!fo(g,$);$.event?u.push(s`<${ar} key=${w} message=${$} />`):x.length===1?u.push(m($,A,L)):u.push(s`
                <div key="album ${w}" class=${U("album",{own:k,first:A})}>
                    ${i.isGroup&&A&&!k&&s`<${$s} message=${$} />`}
                    ${ps(x).map(Z=>s`<div class="album-row">${Z.map(Ot=>m(Ot,!1))}</div>`)}
                </div>
            `)}return u}function $s({message:t}){let{name:e,address:o}=B(t);return s`
        <${ct} address=${o} name=${e} size="small" />
        <bdi class="author" style=${de(o??e)} aria-hidden="true">${e}</bdi>
    `}var hs=20,gs=le("[aria-haspopup]");async function ws(t,e){for(let o=0;o<hs;o++){let n=t.get().messages.find(i=>i.key===e.key)?.replyTo?.key;if(n)return n;await t.loadOlder()}throw new ht(r.originalMissing)}function bs(t,e){let o=h(t),n=()=>o.messages.filter(({ids:i})=>!i.stanza);return z(()=>e&&o.error?{...o,messages:n(),hasOlder:!1}:o,[o,e])}function Or({summary:t,timeline:e,scroller:o,around:n,onShowNewest:i}){let a=rt(),c=bs(e,t.left),{state:l,firstUnread:m}=rr(e,c,n||t.markedUnread?0:t.unread);z(()=>m.key&&o.goTo(m.key,!1),[m.key]),z(()=>n&&o.goTo(vs(l.messages,n),!0),[l.isLoading]);let u=or(e,l,o);ir(t,l,o.isAtEnd);let f=z(()=>v=>{T(ws(e,v).then(k=>o.goTo(k,!0))).then(a)},[]),{address:p,isGroup:g}=t,$=N(p).get(),w={timeline:e,isGroup:g,mayWrite:!yt(p),members:$,onShowOriginal:f};return s`
        <div class=${U("history",{"of-group":g})}>
            <div
                ref=${o.element}
                class="log"
                role="log"
                aria-live="off"
                aria-label=${r.messages}
                tabindex="0"
                onScroll=${u.onScroll}
                onKeyDown=${gs}
            >
                <div class="log-content">
                    ${l.hasOlder&&s`<${xr} ...${u} />`}
                    <${ys} state=${l} left=${t.left} />
                    ${kr(l.messages,u,m,w)}
                    ${$.length===1&&!t.left&&s`
                        <div class="first-steps"><${so} group=${p} /></div>
                    `}
                    ${l.hasNewer&&s`<${xr} ...${u} />`}
                </div>
            </div>
            ${u.day&&s`<p class="day floating" aria-hidden="true">${u.day}</p>`}
            ${!o.isAtEnd&&s`
                <div class="to-newest">
                    ${t.unread>0&&s`<${ao} count=${t.unread} />`}
                    <${O} icon="ChevronDown" label=${r.toNewest} onClick=${i} />
                </div>
            `}
        </div>
    `}function vs(t,e){let o=t.filter(({time:i})=>i<=e.time).reverse();return(t.find(({key:i})=>i===e.key)??o.find(({text:i})=>i===e.text)??o[0])?.key??e.key}function xr({hasFailed:t,retry:e}){return s`
        <div class="edge">
            ${t?s`<button class="button" onClick=${e}>${r.loadMore}</button>`:s`<${Q} />`}
        </div>
    `}function ys({state:{isLoading:t,error:e,messages:o},left:n}){let i=h(d().status).state==="offline";return t?i?s`<${q} icon="WifiOff" text=${r.historyOffline} />`:s`<${Q} />`:e?s`<${q} icon="Info" text=${n?r.membersOnly:r.noHistory} />`:o.length===0&&s`<${q} icon="MessageCircle" text=${r.sayHello} />`}var po=t=>t.offsetTop+t.offsetHeight,Fe=class{element={current:null};isAtEnd=!0;#n=!0;#o=0;#r="";#t;#e;goTo(e,o){this.#e={key:e,isHighlighted:o}}beforeDrawing({messages:e,hasNewer:o}){this.measure();let n=this.#e?.key??(this.isAtEnd?void 0:this.#t?.key),i=n?e.findIndex(m=>m.key===n):-1,a=e.length-140,c=Math.max(0,i<0?a:Math.min(i-55,a)),l=Math.min(e.length,c+140);return this.#n=l===e.length&&!o,{start:c,end:l}}measure(){if(!this.element.current)return;let{scrollTop:e,scrollHeight:o,clientWidth:n,clientHeight:i}=this.element.current,a=`${n} ${i}`;o-e-i<24?this.isAtEnd||=this.#n:e<this.#o&&a===this.#r&&(this.isAtEnd=!1);let c=this.#s().find(l=>po(l)>e);this.#t=c&&{key:c.dataset.key,bottom:po(c)},this.#o=e,this.#r=a}restore(){let e=this.element.current;if(!e)return;let[o,n]=[this.#i(this.#e?.key),this.#i(this.#t?.key)];if(o)this.isAtEnd=!1,e.scrollTop=o.offsetTop-e.clientHeight/3,this.#e?.isHighlighted&&o.animate({background:["var(--highlight)","transparent"]},3e3);else if(this.isAtEnd)e.scrollTop=e.scrollHeight;else if(n&&this.#t){let i=po(n)-this.#t.bottom;i!==0&&(e.scrollTop=this.#o+i)}this.#e=void 0,this.measure()}get topKey(){return this.isAtEnd||this.#o<24?void 0:this.#t?.key}nearEdges(){let{scrollTop:e=0,scrollHeight:o=0,clientHeight:n=0}=this.element.current??{};return{top:e<700,bottom:o-e-n<700}}#i(e){return e?this.#s().find(({dataset:o})=>o.key===e||o.caption===e):void 0}#s(){return[...this.element.current?.querySelectorAll("[data-key]")??[]]}};var ks=1e3;function xs({address:t,isGroup:e,left:o}){let{state:n}=h(d().status);h(N(t)),b(()=>{if(!e||o||n!=="online")return;let i=0,a=()=>{i=0,ft(t).catch(console.warn)};a();let c=m=>{(m===t||N(t).get().some(f=>f.address===m))&&(i||=setTimeout(a,ks))},l=[d().groups.onMembers(c),d().people.onProfile(c)];return()=>{for(let m of l)m();clearTimeout(i)}},[e,o,n])}function Os(){let t=P(null),e=P(document.activeElement).current;return b(()=>(t.current?.contains(document.activeElement)||t.current?.focus(),()=>{!tt.get().address&&e instanceof HTMLButtonElement&&e.focus({preventScroll:!0})}),[]),t}function Cr({summary:t,around:e}){let{address:o}=t,n=Hn(o,e),i=z(()=>new Fe,[n]);h(d().people.blocked);let a=rt(),c=Os();xs(t);function l(){if(n.get().hasNewer)return F(o);i.measure(),i.isAtEnd=!0,a()}let m=yt(o),u={timeline:n,onShowNewest:l};return s`
        <section ref=${c} class="chat" tabindex="-1" aria-label=${st(o,t.name)}>
            <${er} summary=${t} />
            <${Pe} />
            <${Or} key=${n} summary=${t} scroller=${i} around=${e} ...${u} />
            ${m?s`<${Cs} summary=${t} obstacle=${m} />`:s`<${Bn} address=${o} ...${u} />`}
            <${sr} address=${o} />
        </section>
    `}function Cs({summary:{address:t,mayRejoin:e},obstacle:o}){let n=(i,a)=>s`<button class="button" onClick=${()=>T(a(t))}>${i}</button>`;return s`
        <div class="read-only">
            <p role="status">${r[o]}</p>
            ${o==="youBlocked"&&n(r.unblock,pe)}
            ${o==="notMember"&&e&&n(r.rejoin,i=>d().groups.join(i))}
        </div>
    `}var $o=()=>M(r.newChat,()=>s`<${Ss} />`,"tall");function Ss(){let[t,e]=y(""),{found:o,isLoading:n}=Yt(t.trim()),i=h(xt);return s`
        <${wt} label=${r.nameOrUsername} value=${t} onChange=${e} autofocus=${!At()} />
        <div class="picker">
            ${!t&&s`
                <${R} icon="Users" label=${r.newGroup} onClick=${ne} />
                <${R} icon="AtSign" label=${r.joinGroup} onClick=${Wn} />
                ${i&&s`<${R} icon="UserPlus" label=${r.invite} onClick=${()=>It()} />`}
            `}
            <${Wt} people=${o} />
            ${t&&o.length===0&&s`<${Ue} query=${t} isLoading=${n} onTry=${F} />`}
        </div>
    `}function Ne(){return s`
        <div class="first-steps">
            <${R} icon="Search" label=${r.findPerson} onClick=${$o} />
            <${R} icon="Users" label=${r.newGroup} onClick=${ne} />
            ${h(xt)&&s`<${R} icon="UserPlus" label=${r.invite} onClick=${()=>It()} />`}
        </div>
    `}function Sr(){let{groups:t,people:e}=d(),o=h(t.invitations),n=h(e.requests);return o.length+n.length===0?null:s`
        <ul aria-label=${r.requests}>
            ${o.map(i=>s`<${Es} key=${i.group} ...${i} />`)}
            ${n.map(i=>s`
                <li key=${i} class="request">
                    <div class="row"><${K} address=${i} detail=${C(r.wantsContact,{address:i})} /></div>
                    <${Er}
                        accept=${()=>e.add(i).then(()=>F(i))}
                        decline=${()=>e.remove(i)}
                    />
                </li>
            `)}
        </ul>
    `}function Es({group:t,name:e=r.group,from:o}){let{groups:n}=d(),i=C(r.invitedBy,{name:st(o)});return s`
        <li class="request">
            <div class="row"><${K} name=${e} detail=${i} isGroup /></div>
            <${Er}
                accept=${()=>n.join(t).then(()=>Jt(t))}
                decline=${()=>n.leave(t)}
            />
        </li>
    `}function Er({accept:t,decline:e}){return s`
        <div class="buttons">
            <button class="button" onClick=${()=>T(e())}>${r.decline}</button>
            <button class="button primary" onClick=${()=>T(t())}>${r.accept}</button>
        </div>
    `}var As=8,Ls=20,Ms=le("input, button.row");function Ts(t){lt(t,r.menu,[{icon:"Users",label:r.newGroup,run:ne},xt.get()&&{icon:"UserPlus",label:r.invite,run:It},{icon:"Smile",label:r.profile,run:_e},{icon:"KeyRound",label:r.account,run:()=>open(qo(),"_blank","noopener")},{icon:"LogOut",label:r.logOut,isDanger:!0,run:Vo}])}function Ar(){let[t,e]=y(""),{address:o}=d();return s`
        <section class="sidebar" aria-label=${r.chats} onKeyDown=${Ms}>
            <div class="bar">
                <button class="icon-button" aria-label=${r.profile} title=${r.profile} onClick=${_e}>
                    <${ct} address=${o} name=${st(o)} size="small" />
                </button>
                <h2>${r.chats}</h2>
                <${O} icon="SquarePen" label=${r.newChat} onClick=${$o} />
                <${Y} label=${r.menu} onClick=${Ts} />
            </div>
            <${wt} label=${r.search} value=${t} onChange=${e} />
            <${Pe} />
            <div class="sidebar-content">
                ${t.trim()?s`<${Qn} query=${t.trim()} onOpen=${()=>e("")} />`:s`<${Ps} />`}
            </div>
            <${zo} isDismissible />
        </section>
    `}function Ps(){let[t,e]=y(!1),o=h(d().conversations),n=h(d().groups.invitations),i=o?.filter(l=>l.archived)??[];if(b(()=>e(!1),[i.length===0]),!o)return s`<${Rs} />`;if(t)return s`
            <${R} icon="ArrowLeft" label=${r.allChats} onClick=${()=>e(!1)} />
            <h3>${r.archived}</h3>
            <${re} chats=${i} label=${r.archived} />
        `;let a=n.map(({group:l})=>l),c=o.filter(l=>!l.archived&&!(l.left&&a.includes(l.address)));return s`
        ${i.length>0&&s`
            <${R}
                icon="Archive"
                label="${r.archived} (${i.length})"
                onClick=${()=>e(!0)}
            />
        `}
        <${Sr} />
        <${re} chats=${c} />
        ${o.length<As&&s`<${Is} conversations=${o} />`}
    `}function Is({conversations:t}){let e=h(d().people.contacts);if(e.length+t.length===0)return s`<${q} icon="MessageCircle" text=${r.noChats}><${Ne} /><//>`;let o=e.filter(n=>!t.some(({address:i})=>i===n.address));return s`<${Wt} people=${o.slice(0,Ls)} />`}function Rs(){return s`
        <div class="skeleton" role="progressbar" aria-label=${r.loading}>
            ${Array.from({length:6},()=>s`
                    <div class="row">
                        <span class="avatar"></span>
                        <span class="row-text"></span>
                    </div>
                `)}
        </div>
    `}function Ds({conversation:t,mentions:e,text:o}){let{address:n}=d(),i=Xo(t)?.nickname??E(n);return o.includes(i)||e.some(a=>a.address===n||a.nickname===i)}async function ho(t,e){document.hasFocus()||globalThis.Notification?.permission!=="granted"||Ct.get()?.isTrusted&&await jo(async o=>{await o.showNotification(t,{icon:"icon.png",...e});for(let n of await o.getNotifications({tag:e.tag}))n.body!==e.body&&n.close()})}async function Fs(t){let{address:e,name:o,muted:n,isGroup:i,isPublic:a}=D(t.conversation);if(n||a&&!Ds(t))return;let{text:c}=Tt(t),l=i?`${B(t).name}: ${c}`:c;await ho(E(e,o),{body:l,tag:e,renotify:!0,data:{jid:e,isRoom:i}})}function Ns(){let{invitations:t}=d().groups,e=t.get();return t.subscribe(o=>{for(let{group:n,name:i,from:a}of o){if(e.some(m=>m.group===n&&m.name===i))continue;let c=C(r.invitedBy,{name:E(a)}),l=e.some(m=>m.group===n);ho(i??r.group,{body:c,tag:n,silent:l}).catch(console.warn)}e=o})}function Bs(){let{requests:t}=d().people,e=new Set(t.get());return t.subscribe(o=>{for(let n of o.filter(i=>!e.has(i))){e.add(n);let i=C(r.wantsContact,{address:n});ho(E(n),{body:i,tag:`request ${n}`}).catch(console.warn)}})}function Lr(){b(()=>d().onMessage(e=>Fs(e).catch(console.warn)),[]),b(()=>d().onRetraction(e=>fe(e).catch(console.warn)),[]),b(Ns,[]),b(Bs,[]);let{value:t}=j(()=>navigator.permissions.query({name:"notifications"}),[]);G(t,"change",()=>ue().catch(console.warn))}function Mr(){let t=h(d().conversations)??[],e=h(d().groups.invitations).length+h(d().people.requests).length,o=t.reduce((n,{muted:i,unread:a})=>n+(i?0:a),e);b(()=>(document.title=o>0?`(${o>99?"99+":o}) ${r.title}`:r.title,navigator.setAppBadge?.(o).catch(console.warn),()=>{document.title=r.title}),[o])}function Tr(){let t=h(Ct),[e]=bo(o=>reportError(o));return e?s`
            <main class="login">
                <h1 class="unseen">${r.title}</h1>
                <${q} icon="CircleAlert" text=${r.failed}>
                    <button class="button primary" onClick=${()=>location.reload()}>${r.retry}</button>
                <//>
            </main>
        `:s`
        <${t?_s:an} key=${t} />
        <${Po} />
    `}function _s(){let{address:t,around:e}=h(tt);h(d().conversations),b(()=>d().people.onProfile(So),[]),En(),Lr(),Mr(),Kt(Gn),Kt(ue),G(window,"online",d().reconnect),G(window,"offline",_n),G(document,"visibilitychange",()=>document.hidden||d().reconnect()),G(window,"beforeunload",a=>{!Ct.get()?.isTrusted&&d().unsent.get().length>0&&a.preventDefault()});let o=P(!1),n=h(d().isListCurrent);(h(d().status).state==="offline"||n)&&(o.current=!0);let i=o.current&&t&&D(t);return s`
        <main class=${U("messenger",{"has-chat":i})}>
            <h1 class="unseen">${r.title}</h1>
            <${Ar} />
            ${i?s`<${Cr} key=${t} summary=${i} around=${e} />`:s`<${Gs} />`}
        </main>
    `}function Gs(){let{address:t}=h(tt);return!h(d().conversations)||t?s`<div class="welcome"><${Q} /></div>`:s`
        <div class="welcome">
            <img src="icon.svg" alt="" width="88" height="88" />
            <h2>${r.welcome}</h2>
            <p>${r.welcomeHint}</p>
            <${Ne} />
            <small>${r.privacy}</small>
        </div>
    `}if(!window.HTMLDialogElement)throw new Error("This browser is too old.");var Us=nn();Mo();Ao();en();var[Pr]=await Promise.all([Us,ko,xo()]);Pr&&await rn(Pr);document.body.replaceChildren();wo(s`<${Tr} />`,document.body);
