import{$ as s,$a as Xt,$b as Ct,Aa as J,Ab as jo,Ac as an,Ba as z,Bb as qo,Bc as cn,Ca as Pt,Cb as le,Cc as ln,Da as yo,Db as me,Dc as mn,Ea as mt,Eb as zo,Ec as un,Fa as ie,Fb as bt,Fc as fn,Ga as it,Gb as ue,Gc as pn,Ha as ko,Hb as fe,Ia as E,Ib as at,Ja as st,Jb as Vo,Ka as kt,Kb as Xo,La as xo,Lb as Ko,Ma as pt,Mb as K,Na as se,Nb as pe,Oa as It,Ob as Ne,Pa as xt,Pb as Qo,Qa as Oo,Qb as Jo,Ra as ae,Rb as F,Sa as ce,Sb as Ot,T as mo,Ta as Co,Tb as ut,U as uo,Ua as U,Ub as H,V as y,Va as dt,Vb as tt,W as Mt,Wa as Vt,Wb as Yo,X as k,Xa as $t,Xb as Dt,Y as T,Ya as So,Yb as wt,Z as Q,Za as Z,Zb as B,_ as fo,_a as N,_b as Nt,aa as V,ab as Rt,ac as Zo,ba as rt,bb as Eo,bc as de,ca as $,cb as ht,cc as Ft,da as G,db as R,dc as $e,ea as j,eb as gt,ec as he,fa as Tt,fb as Ao,fc as tn,ga as qt,gb as Lo,gc as Kt,ha as d,hb as M,hc as en,ia as zt,ib as X,ic as ge,ja as D,jc as q,ka as oe,kc as et,la as po,lb as Mo,lc as Bt,ma as $o,mb as To,mc as Gt,na as ho,nb as Po,nc as on,oa as ne,ob as Io,oc as _t,pa as go,pb as Ro,pc as Ut,qa as bo,qb as Do,ra as wo,rb as No,rc as nn,sa as r,sb as Fo,sc as rn,ta as vo,tb as Bo,ua as C,ub as Go,va as re,vb as _o,vc as be,wa as _,wb as Uo,wc as sn,xa as P,xb as Ho,xc as ct,ya as O,yb as Wo,yc as Y,za as I,zb as De,zc as we}from"./chunk-PMJSUNSW.js";function dn(t){return new Promise((e,o)=>{let n=()=>o(new pt(""));M(r.captcha,i=>s`<${Br} picture=${t} onAnswer=${e} onGone=${n} close=${i} />`)})}function Br({picture:t,onAnswer:e,onGone:o,close:n}){let i=Tt(t);k(()=>o,[]);async function a({answer:c}){e(c.trim()),n()}return s`
        <${U} action=${r.createAccount} onCancel=${n} onSubmit=${a}>
            <img src=${i} alt=${r.captcha} />
            <${dt} label=${r.captchaAnswer} name="answer" autocomplete="off" autocapitalize="none" autofocus />
        <//>
    `}var Gr={invalid:"wrongLogin","not-authorized":"wrongLogin","host-unknown":"wrongLogin","account-disabled":"accountDisabled","temporary-auth-failure":"loginLater","policy-violation":"loginLater"},_r={conflict:"nameTaken",invalid:"badUsername","jid-malformed":"badUsername","not-acceptable":"weakPassword"};async function Ur(t,e){let o=!1,n=i=>(o=!0,dn(i));try{await mo({url:$o,address:t,password:e,solveCaptcha:n})}catch(i){throw o&&se(i)==="not-acceptable"?new pt(r.captchaRefused):i}}function $n(){let[t,e]=y(!1),o=$(an),{domain:n,registration:i,sign_in:a}=po;async function c({name:l,username:m,password:u}){let f=m.includes("@")?m.trim():`${t?m.trim():ie(m)}@${n}`;t&&await Ur(f,u),await un(f,u),l?.trim()&&await R(d().people.setProfile({name:l.trim()}))}return s`
        <main class="login">
            <div class="login-card">
                <img src="icon.svg" alt="" width="64" height="64" />
                <h1>${n??r.title}</h1>
                ${o&&s`<p class="note" role="status">${r.loginEnded}</p>`}
                ${a&&s`<a class="button primary" href=${a}>${r.signIn}</a>`}
                <${U}
                    key=${t}
                    action=${t?r.createAccount:r.logIn}
                    errors=${t?_r:Gr}
                    onSubmit=${c}
                >
                    ${t&&s`<${Vt} label=${r.yourName} autocomplete="name" required=${!1} />`}
                    <${dt}
                        label=${r.username}
                        name="username"
                        autocomplete="username"
                        autocapitalize="none"
                        defaultValue=${o}
                    />
                    <${Hr} isNew=${t} />
                    <${Wr} />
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
    `}function Hr({isNew:t}){let[e,o]=y(!1);return s`
        <div class="password">
            <${dt}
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
    `}function Wr(){let t=({target:e})=>ln(e.checked);return s`
        <div class="trust">
            <input id="trust" type="checkbox" aria-describedby="trust-hint" defaultChecked=${cn()} onChange=${t} />
            <label for="trust">${r.trusted}</label>
            <small id="trust-hint">${r.trustedHint}</small>
        </div>
    `}var St=oe(()=>V(void 0)),ve=t=>St(t.conversation).set({kind:"reply",message:t}),ye=t=>St(t.conversation).set({kind:"edit",message:t,text:t.text});var Fe=250;function Qt(t){let{people:e,conversations:o}=d(),n=(o.get()??[]).filter(({isGroup:f,address:p})=>!f&&Pt(p)),{value:i=[],isLoading:a}=j(()=>e.find(t),[t],t?Fe:0),l=[...[...$(e.contacts),...n,...i].filter(({address:f,name:p})=>kt(`${E(f,p)} ${f.split("@")[0]}`,t)),...a?[]:i];Pt(mt(t))&&l.push({address:mt(t)});let m=new Map;for(let{address:f,name:p}of l)m.set(f,m.get(f)??p);let u=[...m].map(([f,p])=>({address:f,name:p}));return u.sort((f,p)=>(f.name??f.address).localeCompare(p.name??p.address)),{found:u,isLoading:a}}function Ht({people:t,onOpen:e}){return t.length===0?null:s`
        <h3>${r.people}</h3>
        <ul aria-label=${r.people} onClick=${e}>
            ${t.map(({address:o,name:n})=>s`
                <li key=${o}>
                    <button class="row" onClick=${()=>N(o)}>
                        <${K} address=${o} name=${n} />
                    </button>
                </li>
            `)}
        </ul>
    `}function Be({query:t,isLoading:e,onTry:o}){if(e)return s`<${J} />`;let n=`${ie(mt(t))}@${yo(d().address)}`;return s`
        <${z} icon="Search" text=${t?r.nobodyFound:r.typeName}>
            ${Pt(n)&&s`
                <button type="button" class="button" onClick=${()=>o(n)}>
                    ${C(r.tryAddress,{address:n})}
                </button>
            `}
        <//>
    `}function Jt({selected:t,onChange:e,excluded:o=[],suggested:n=[],label:i=r.members}){let[a,c]=y(""),{found:l,isLoading:m}=Qt(a.trim()),u=n.filter(({address:b,name:w})=>kt(E(b,w),a.trim())),f=l.filter(b=>!u.some(({address:w})=>w===b.address)),p=[...u,...f].filter(({address:b})=>!o.includes(b)),g=b=>t.some(({address:w})=>w===b.address);function h(b){e(g(b)?t.filter(({address:w})=>w!==b.address):[...t,b]),c("")}return s`
        <${$t} label=${r.nameOrUsername} value=${a} onChange=${c} />
        <div class="picker" role="group" aria-label=${i}>
            ${p.map(b=>s`
                <label key=${b.address} class="row">
                    <${K} ...${b} detail=${b.isGroup?r.group:void 0} />
                    <input type="checkbox" checked=${g(b)} onChange=${()=>h(b)} />
                </label>
            `)}
            ${p.length===0&&s`<${Be} query=${a} isLoading=${m} onTry=${c} />`}
        </div>
        <div class="chips">
            ${t.map(b=>s`
                <button type="button" class="chip" onClick=${()=>h(b)}>
                    ${E(b.address,b.name)}
                    <${P} name="X" label=${r.remove} />
                </button>
            `)}
        </div>
    `}var Ge={mayBeOvertaken:!0,separateCaption:!0};function hn(t){let{retracted:e,unsupported:o,invitesTo:n,file:i,text:a}=t;return!e&&!o&&!n&&!bt(t)&&!!(i?i.url:a)}function ke(t,e=t){let o={...t,text:e.text,encryption:t.encryption??e.encryption};M(r.forward,n=>s`<${jr} message=${o} close=${n} />`,"tall")}function jr({message:t,close:e}){let[o,n]=y([]),a={suggested:d().conversations.get()?.filter(({address:l})=>!wt(l)&&l.includes("@")),excluded:d().people.blocked.get(),label:r.chats};async function c(){if(o.length===0)throw new pt(r.chooseChat);for(let[l,{address:m}]of o.entries()){let u=await Io(t,m);if(!u)return;await d().conversation(m).forward(t,{...Ge,...u}),n(o.slice(l+1))}e(),ht(r.forwarded)}return s`
        <${U} action=${r.send} onSubmit=${c}>
            <${Jt} selected=${o} onChange=${n} ...${a} />
        <//>
    `}var qr=["👍","❤️","😂","😮","😢","🙏"],gn=({reactions:t})=>t.filter(({isOwn:e})=>e).map(({emoji:e})=>e);async function bn(t,e){let o=gn(t),n=o.includes(e)?o.filter(a=>a!==e):[...o,e],i=n.length>0?await Po(t):{};i&&await R(d().conversation(t.conversation).setReactions(t,n,i))}function wn({message:t,close:e}){let o=gn(t),n=a=>bn(t,a);function i(a){we(a,(c,l)=>{l(),n(c)}),e()}return s`
        <div class="quick-reactions" role="group" aria-label=${r.react} onClick=${e}>
            ${qr.map(a=>s`
                <button role="menuitemcheckbox" aria-checked=${o.includes(a)} onClick=${()=>n(a)}>
                    ${a}
                </button>
            `)}
            <${O} role="menuitem" icon="Plus" label=${r.moreEmoji} onClick=${i} />
        </div>
    `}function _e({message:t,mayWrite:e}){return t.reactions.length===0?null:s`
        <div class="reactions">
            ${t.reactions.map(({emoji:o,senders:n,isOwn:i})=>s`
                <button
                    key=${o}
                    aria-pressed=${i}
                    disabled=${!e}
                    title=${vn(n,t.conversation)}
                    onClick=${()=>bn(t,o)}
                >
                    <span>${o}</span>
                    <small>${n.length}</small>
                </button>
            `)}
        </div>
    `}function vn(t,e){let{isGroup:o}=D(e);return t.map(n=>o?Nt(e,n):E(n)).join(", ")}function yn(t,e){let o=e.map(({emoji:n,senders:i})=>s`
            <li class="row">
                ${n}
                <bdi>${vn(i,t)}</bdi>
            </li>
        `);M(r.reactions,()=>s`
            <ul>
                ${o}
            </ul>
        `)}function kn({state:t,readBy:e},o){if(!e||t!=="sent")return{state:t};let n=({address:i,nickname:a})=>e.some(c=>c.address?c.address===i:c.nickname===a);return o.length>0&&o.every(i=>tt(i)||n(i))?{state:"read"}:{state:"delivered",detail:C(r.readByCount,{count:e.length})}}function xn({conversation:t,readBy:e=[]}){let o=e.map(({address:n,nickname:i})=>s`
        <li class="row">
            <${K}
                address=${it(t)?n:void 0}
                name=${i&&Nt(t,i)}
            />
        </li>
    `);M(r.readers,()=>s`<ul>${o}</ul>`)}function Ue({isOwn:t,retracted:e,unsupported:o,state:n,file:i,moreFiles:a,text:c}){return t&&!e&&!o&&!a&&n!=="failed"&&(!i||!!(i.url&&c))}function He({retracted:t,state:e,ids:o},n){return!t&&e!=="failed"&&!!(n?o.stanza:o.origin??o.id)}function zr(t){M(r.report,e=>{async function o({reason:n,includesText:i}){await d().people.report(t,n,{includesText:!!i}),e(),ht(r.reported)}return s`
            <${U} action=${r.report} isDanger onCancel=${e} onSubmit=${o}>
                <p>${r.reportQuestion}</p>
                <label class="choice">
                    <input type="radio" name="reason" value="abuse" defaultChecked />
                    ${r.abuse}
                </label>
                <label class="choice">
                    <input type="radio" name="reason" value="spam" />
                    ${r.spam}
                </label>
                <${jo} message=${t} />
            <//>
        `})}async function Vr(t){for(let e of t)await(e.isOwn?d().conversation(e.conversation).retract(e):d().groups.moderate(e))}function xe(t,e,o,n=et(e)[0]){let{conversation:i,isOwn:a,retracted:c}=e;if(c)return;let{isGroup:l,left:m}=D(i),u=o?[e,o]:[e],f=o??e,p=bt(e)?"":f.text,g=u.flatMap(x=>x.reactions),h=B(e).address??"",b=!wt(i),w=b&&He(e,l),v=[w&&{icon:"Reply",label:r.reply,run:()=>ve(e)},hn(e)&&{icon:"Forward",label:r.forward,run:()=>ke(e,o)},g.length>0&&{icon:"Smile",label:r.reactions,run:()=>yn(i,g)},a&&!!e.readBy&&{icon:"CheckCheck",label:r.readers,run:()=>xn(e)},p!==""&&{icon:"Copy",label:r.copy,run:()=>gt(p)},nn(n)&&{icon:"Image",label:r.copyPhoto,run:()=>rn(n)},!!n?.url&&{icon:"Download",label:r.download,run:()=>Ut(n)},b&&Ue(f)&&{icon:"Pencil",label:r.edit,run:()=>ye(f)},l&&!a&&h!==""&&{icon:"MessageCircle",label:r.writePrivately,run:()=>N(h)},!m&&!!(a||Ot(i).get()?.mayModerate)&&{icon:"Trash2",label:r.delete,isDanger:!0,run:()=>X(r.deleteForAll,r.deleteHint,()=>Vr(u))},!a&&{icon:"Flag",label:r.report,isDanger:!0,run:()=>zr(f)}];ct(t,r.messageOptions,v,x=>w&&s`<${wn} message=${e} close=${x} />`)}var Oe=V({});function On(t,e){if(q(e)?.kind!=="photo")return;Oe.set({...Oe.get(),[t]:e});let o=d().unsent.subscribe(n=>{n.length>0||(Oe.set({}),o())})}var Cn=t=>$(Oe)[t];function Sn({photo:t,children:e}){return s`
        <div class="frame" style=${_t(t)}>
            <img src=${Tt(t.blob)} alt=${t.name} />
            ${e}
        </div>
    `}var Yt="/me ",Xr={queued:{icon:"Clock",label:"waiting"},sent:{icon:"Check",label:"sent"},delivered:{icon:"CheckCheck",label:"delivered"},read:{icon:"CheckCheck",label:"read"},failed:{icon:"CircleAlert",label:"notSent"},unconfirmed:{icon:"CircleAlert",label:"unconfirmed"}},We=t=>t.isOwn?E(d().address):B(t).name;function je(t){let e=q(t)?.kind;return e&&e!=="audio"?r[e]:t.name}function Et(t){let{retracted:e,unsupported:o,invitesTo:n,file:i}=t,a=t.text.startsWith(Yt)?`${We(t)} ${t.text.slice(Yt.length)}`:t.text;return e?{icon:"Ban",text:e.by==="moderator"?r.removedByAdmin:r.deleted}:bt(t)?{icon:"Ban",text:r.youBlocked}:o?{icon:o==="call"?"Phone":"Lock",text:r[o]}:n?{icon:"Users",text:r.groupInvitation}:i?{icon:q(i)?.icon??"FileText",text:a||je(i)}:a?{text:a}:{icon:"Info",text:r.unknownContent}}function Wt({message:t}){$(d().people.blocked);let{icon:e,text:o}=Et(t);return s`
        ${e&&s`<${P} name=${e} />`}
        <bdi>${o.slice(0,300)}</bdi>
    `}function Ce({state:t,detail:e}){let{icon:o,label:n}=Xr[t];return s`<span class="state ${t}"><${P} name=${o} label=${e??r[n]} /></span>`}function Se(t,{address:e,isGroup:o}){return o?t.length>1?r.severalTyping:C(r.nameTyping,{name:Nt(e,t[0])}):r.typing}function Ee({message:t,caption:e,replyTo:o,title:n}){$(d().people.blocked);let i=t&&et(t).find(Gt),a=t&&{...t,text:e||t.text},c=o?.isRetracted?r.deleted:o?.text||"…";return s`
        <span class="row-text">
            <bdi class="name">${n||(t?B(t).name:r.earlierMessage)}</bdi>
            <span class="detail">${a?s`<${Wt} message=${a} />`:c}</span>
        </span>
        ${i&&s`<${ge} loading="lazy" link=${i.url} alt="" />`}
    `}var qe=/\.(avif|bmp|gif|hei[cf]|jfif|jpe?g|png|webp)$/i,Kr=/Exif|eXIf|EXIF|exif/,Qr=/^.PNG[^]*acTL|^RIFF[^]*ANIM/,En=3e6,Jr=1e6,An=t=>qe.test(t.name)||t.type==="image/jpeg",ze=async t=>Kr.test(await t.text());async function Yr(t){let e=new Uint8Array(await t.arrayBuffer()),o=new DataView(e.buffer);for(let n=12;n+8<e.length;){let i=String.fromCharCode(...e.subarray(n,n+4)),a=o.getUint32(n+4,!0);i==="VP8X"&&(e[n+8]&=-13),(i==="EXIF"||i==="XMP ")&&e.fill(0,n+8,n+8+a).set(new TextEncoder().encode("JUNK"),n),n+=8+a+a%2}return new Blob([e],{type:"image/webp"})}function Zr(t){let{data:e}=t.getImageData(0,0,t.canvas.width,t.canvas.height);for(let o=3;o<e.length;o+=4)if(e[o]<255)return!0;return!1}async function ti(t,e){let o=Math.min(1,Math.sqrt(En/(t.width*t.height))),[n,i]=[t.width,t.height].map(u=>Math.max(1,Math.round(u*o))),a=Xo(n,i);a.drawImage(t,0,0,n,i);let c=e.type!=="image/jpeg"&&Zr(a),l=await Ko(a,c?"image/png":"image/jpeg");return{name:l.type===e.type&&qe.test(e.name)?e.name:e.name.replace(qe,"")+(c?".png":".jpg"),blob:l,width:n,height:i}}async function Ln(t){let e=await Vo(t),o={name:t.name,blob:t,width:e.width,height:e.height},n=await t.slice(0,256).text(),i=Qr.test(n),a=e.width*e.height<=En&&t.size<=Jr,c=/\.(gif|jpe?g|png|webp)$/i.test(t.name);return n.startsWith("GIF8")?o:i&&n.startsWith("RIFF")?{...o,blob:await Yr(t)}:(i||a)&&c&&!await ze(t)?o:{...await ti(e,t),original:o}}var ei=3e3,ft=oe(()=>V({files:[],preparations:0,wantsOriginals:!1,warnings:[]}));function lt(t,e){let o=ft(t);o.set({...o.get(),...e(o.get())})}var Zt=(t,e)=>lt(t,({files:o})=>({files:[...o,e]}));function Mn(t){let{files:e,wantsOriginals:o}=ft(t).get();return lt(t,()=>({files:[],wantsOriginals:!1,warnings:[]})),e.map(n=>o&&n.original||n)}async function oi(t){let e=Object.assign(document.createElement("video"),{preload:"metadata",src:URL.createObjectURL(t)});return await new Promise(o=>{e.onloadedmetadata=e.onerror=o,setTimeout(o,ei)}),URL.revokeObjectURL(e.src),{width:e.videoWidth,height:e.videoHeight}}async function ni(t,e){let o={name:t.name,blob:t};if(q(t)?.kind==="video")return{...o,...await oi(t)};if(!An(t))return o;try{return await Ln(t)}catch{return await ze(t).catch(()=>!0)&&e(C(r.locationKept,{name:t.name})),o}}async function Tn(t,e){let o=d().maxFileBytes()??1/0,n=i=>lt(t,({warnings:a})=>({warnings:[...a,i]}));lt(t,({preparations:i})=>({preparations:i+1,warnings:[]}));for(let i of e){let a=await ni(i,n);a.blob.size>o?n(C(r.fileTooLarge,{name:i.name,size:re(o)})):Zt(t,a)}lt(t,({preparations:i})=>({preparations:i-1}))}function Pn(t){let[e,o]=y(t.draft.get),n=T({count:0,newest:"",queue:Promise.resolve()}).current;k(()=>t.draft.subscribe(()=>n.count>0||o(t.draft.get())),[]),k(()=>()=>t.setTyping(!1),[]);function i(a){o(a),t.setTyping(a!==""),n.newest=a,n.count++,n.queue=n.queue.then(()=>a===n.newest?t.setDraft(a):void 0).catch(console.warn).finally(()=>n.count--)}return[e,i]}var In=[1,1.5,2],Rn=V(1),Ve;function Ae({url:t,onError:e}){let o=T(null),n=rt(),{paused:i=!0,currentTime:a=0,duration:c=0}=o.current??{},l=Number.isFinite(c)?c:0,m=$(Rn),u=`${m.toLocaleString(wo)}×`,f=()=>Rn.set(In[In.indexOf(m)+1]??1);k(()=>{o.current&&(o.current.playbackRate=o.current.defaultPlaybackRate=m)},[m]);function p(){Ve?.pause(),!(!i||!o.current)&&(Ve=o.current,Ve.play().catch(console.warn))}function g({target:b}){o.current&&(o.current.currentTime=b.valueAsNumber)}let h={onPlay:n,onPause:n,onTimeUpdate:n,onDurationChange:n,onError:e};return s`
        <div class="voice" role="group" aria-label=${r.voice}>
            <audio ref=${o} src=${t} preload="metadata" ...${h}></audio>
            <${O}
                icon=${i?"Play":"Pause"}
                label=${i?r.play:r.pause}
                look="primary"
                onClick=${p}
            />
            <input type="range" aria-label=${r.position} max=${l} step="any" value=${a} onInput=${g} />
            <small>${he(a||l)}</small>
            <button class="chip" aria-label="${r.speed} ${u}" title=${r.speed} onClick=${f}>
                ${u}
            </button>
        </div>
    `}function Dn({onFiles:t}){let[e,o]=y(!1);function n(i,a){o(!1),a?.files.length&&(i.preventDefault(),t([...a.files]))}return G(window,"paste",i=>{let{clipboardData:a}=i;a?.getData("text/html")&&a.getData("text/plain")||n(i,a)}),G(window,"drop",i=>n(i,i.dataTransfer)),G(window,"dragleave",i=>i.relatedTarget||o(!1)),G(window,"dragover",i=>{i.dataTransfer?.types.includes("Files")&&(i.preventDefault(),o(!0))}),e&&s`<div class="drop-target"><${z} icon="Paperclip" text=${r.dropHere} /></div>`}function ri({file:t}){let e=Tt(t.blob),o=q(t);return o?.kind==="photo"?s`<img src=${e} alt=${t.name} />`:o?.kind==="voice"?s`<${Ae} url=${e} />`:s`
        <${P} name=${o?.icon??"FileText"} />
        <small class="name">${t.name}</small>
    `}function Nn({address:t}){let{files:e,preparations:o,wantsOriginals:n,warnings:i}=$(ft(t)),a=c=>lt(t,()=>c);return s`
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
                        <li key=${c} class=${q(c)?.kind==="voice"?"recorded":""}>
                            <${ri} file=${c} />
                            <${O}
                                icon="X"
                                label=${r.remove}
                                onClick=${()=>a({files:e.filter(l=>l!==c)})}
                            />
                        </li>
                    `)}
                    ${o>0&&s`<li><${J} /></li>`}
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
    `}var ii=6;function Xe(t,e){let o=[...F(e).get()].sort((a,c)=>H(c).length-H(a).length),n=[],i=0;for(let{index:a}of t.matchAll(/\B@/g)){let c=t.slice(a+1),l=f=>c.startsWith(f)&&!/\w/.test(c.charAt(f.length)),m=o.find(f=>l(H(f)));if(!m||a<i)continue;i=a+1+H(m).length;let u=D(e).isPublic&&m.nickname?void 0:m.address;n.push({address:u,nickname:m.nickname,start:a,end:i})}return n}function Fn(t,e,o){let[n,i]=y(0),[a,c]=y(!1),l=e.match(/\B@[^\s@]*$/)?.[0]??"";k(()=>{i(0),c(!1)},[l]);let u=(l&&!a?F(t).get():[]).filter(g=>!tt(g)&&kt(H(g),l.slice(1))).slice(0,ii);if(u.length===0)return;let f=g=>o(`@${H(g)} `,l.length),p=()=>f(u[n]??u[0]);return{attributes:{"aria-controls":"mentions","aria-activedescendant":`mention-${n}`},keys:{ArrowDown:()=>i((n+1)%u.length),ArrowUp:()=>i((n+u.length-1)%u.length),Enter:p,Tab:p,Escape:()=>c(!0)},list:s`
            <div id="mentions" class="mentions" role="listbox" aria-label=${r.members}>
                ${u.map((g,h)=>s`
                    <div
                        id="mention-${h}"
                        class="row"
                        role="option"
                        aria-selected=${h===n}
                        onClick=${()=>f(g)}
                    >
                        <${K} address=${g.address} name=${H(g)} detail="" />
                    </div>
                `)}
            </div>
        `}}var Bn="audio/mp4;codecs=mp4a.40.2";async function si(t){let o=(await new OfflineAudioContext(1,1,16e3).decodeAudioData(await t.arrayBuffer())).getChannelData(0),n=new Uint8Array(44+o.length*2),i=new DataView(n.buffer),a=(m,u)=>m+(u<<16),c=["fmt ",16,a(1,1),16e3,16e3*2,a(2,16)];return["RIFF",n.length-8,"WAVE",...c,"data",o.length*2].forEach((m,u)=>{typeof m=="string"?n.set(new TextEncoder().encode(m),u*4):i.setUint32(u*4,m,!0)}),o.forEach((m,u)=>{i.setInt16(44+u*2,Math.max(-1,Math.min(1,m))*32767,!0)}),new Blob([n],{type:"audio/wav"})}async function ai(t,e){if(e)return{name:"voice-message.m4a",blob:t.slice(0,t.size,"audio/mp4")};try{return{name:"voice-message.wav",blob:await si(t)}}catch{return{name:`voice-message.${t.type.includes("ogg")?"ogg":t.type.includes("mp4")?"m4a":"weba"}`,blob:t}}}async function Gn(){let t=MediaRecorder.isTypeSupported(Bn),e=await navigator.mediaDevices.getUserMedia({audio:!0}),o=()=>e.getTracks().forEach(m=>m.stop()),n;try{n=new MediaRecorder(e,t?{mimeType:Bn}:{}),n.start()}catch(m){throw o(),m}let i=[];n.ondataavailable=({data:m})=>i.push(m);let a=new Promise(m=>n.onstop=m);function c(){n.state!=="inactive"&&n.stop(),o()}async function l(){c(),await a;let m=new Blob(i,{type:i[0]?.type});return m.size>0?ai(m,t):void 0}return{stop:c,finish:l}}var ci=900;function _n({address:t,onSend:e,onClose:o}){let n=Q(Gn,[]),{value:i,error:a}=j(()=>n,[]),[c,l]=y(0),m=T(null),u=T("keep");async function f({stop:h,finish:b}){if(u.current==="discard")return h();lt(t,({preparations:v})=>({preparations:v+1}));let w=await b();lt(t,({preparations:v})=>({preparations:v-1})),w&&Zt(t,w),w&&u.current==="send"&&e()}let p=h=>()=>{u.current=h,o()};k(()=>()=>{n.then(f,console.warn)},[]),k(()=>{a&&ht(r.noMicrophone),(a||c>=ci)&&o()},[a,c]),k(()=>{if(!i)return;m.current?.querySelectorAll("button")[2].focus();let h=Date.now(),b=setInterval(()=>l(Math.round((Date.now()-h)/1e3)),1e3);return()=>clearInterval(b)},[i]);let g=!i;return s`
        <div ref=${m} class="composer-row">
            <div class="composer-box">
                <${O} icon="Trash2" label=${r.discard} onClick=${p("discard")} />
                <p class="recording" role="timer">
                    ${i?`${r.recording} ${he(c)}`:r.loading}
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
    `}function Un({address:t,text:e,placeholder:o,field:n,keys:i,onChange:a}){let c=Fn(t,e.slice(0,n.current?.selectionStart),m),l=rt();function m(p,g=0){let h=n.current;h&&(h.setRangeText(p,h.selectionStart-g,h.selectionEnd,"end"),h.focus(),a(h.value))}function u(p){let h=(c?.keys??i)[p.key];!h||p.shiftKey||Oo(p)||(p.preventDefault(),h())}let f=p=>we(p,g=>m(g),n.current);return s`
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
    `}function li(t){let{groups:e}=d();D(t).isGroup&&e.invitations.get().some(({group:n})=>n===t)&&e.join(t).catch(console.warn)}function mi({address:t,timeline:e,onShowNewest:o}){let n=d().conversation(t),i=St(t),a=$(i),[c,l]=Pn(n),m=a?.kind==="edit",u=a?.text??c,f=m?v=>i.set({...a,text:v}):l,p=u.trim();async function g(v){let{attachment:x}=v,A=n.send(v,Ge).then(S=>x&&On(S,x));await R(A)||(v.text&&l(v.text),x&&Zt(t,x))}function h(){let v=Mn(t).map(x=>({attachment:x}));p&&v.push({...v.pop(),text:p,mentions:Xe(p,t)}),v.length!==0&&(v[0].replyTo=a?.message,u&&l(""),i.set(void 0),o(),v.forEach(g),li(t))}async function b(v){if(!p&&!v.file)return;let x=Xe(p,t),A=()=>n.edit(v,p,x.length>0?{mentions:x}:{});(p===v.text||await R(A()))&&i.set(void 0)}async function w(){let{files:v,preparations:x}=ft(t).get();if(x>0||!(p||m||v.length>0))return;let A=Mo(t,e.get().messages);A&&!await A||await(m?b(a.message):h())}return{intent:a,isEdit:m,text:u,setText:f,submit:w}}function Hn(t){let{address:e,timeline:o}=t,{intent:n,isEdit:i,text:a,setText:c,submit:l}=mi(t),{files:m,preparations:u}=$(ft(e)),{messages:f}=$(o),[p,g]=y(!1),h=T(null),b=T(l);b.current=l;let w=()=>St(e).set(void 0),v=n&&(f.find(({key:nt})=>nt===n.message.key)??n.message);k(()=>{v?.retracted&&w()},[v]),k(()=>{(n||!xt())&&h.current?.focus()},[n?.kind,n?.message,m,p]);function x(){let nt=f.filter(Ue).at(-1);nt&&ye(nt)}let A=nt=>Tn(e,nt),S=!a.trim()&&m.length===0&&u===0&&!i,L={Enter:!xt()&&l,Escape:w,ArrowUp:S&&!n&&x};sn();let W=m.length>0?r.caption:r[be(e)?"encrypted":"message"],ot=s`
        <div class="composer-row">
            <div class="composer-box">
                <${Un} onChange=${c} ...${{address:e,text:a,placeholder:W,field:h,keys:L}} />
                <${_o} address=${e} />
                ${!i&&s`<${So} icon="Paperclip" label=${r.attach} multiple onFiles=${A} />`}
            </div>
            ${S?s`<${O} icon="Mic" label=${r.record} look="primary" onClick=${()=>g(!0)} />`:s`<${ui} isEdit=${i} disabled=${u>0} onClick=${l} />`}
        </div>
    `,jt={address:e,onSend:()=>b.current(),onClose:()=>g(!1)};return s`
        <div class="composer">
            <${Uo} address=${e} messages=${f} />
            ${n&&s`<${fi} kind=${n.kind} message=${v} messages=${f} onCancel=${w} />`}
            <${Nn} address=${e} />
            ${p?s`<${_n} ...${jt} />`:ot}
        </div>
        <${Dn} onFiles=${A} />
    `}function ui({isEdit:t,...e}){return s`
        <${O}
            icon=${t?"Check":"SendHorizontal"}
            label=${t?r.save:r.send}
            look="primary"
            onMouseDown=${o=>o.preventDefault()}
            ...${e}
        />
    `}function fi({kind:t,message:e,messages:o,onCancel:n}){let i={message:e,caption:Bt(e,o)?.text,title:t==="edit"&&r.editMessage};return s`
        <div class="intent">
            <${P} name=${t==="edit"?"Pencil":"Reply"} label=${r[t]} />
            <div class="quote"><${Ee} ...${i} /></div>
            <${O} icon="X" label=${r.cancel} onClick=${n} />
        </div>
    `}var Ke=V(!1);function Wn(){let t=()=>Ke.set(!1);Ke.set(!0),d().reconnect(),d().ping().then(t,t)}function Qe(){let{state:t}=$(d().status);return $(Ke)||t==="offline"}function Le(){let t=Qe();return s`
        <div class="connection" role="status">
            ${t&&s`
                <div class="note warning">
                    <${P} name="WifiOff" />
                    <p>${r.offline}</p>
                    <button class="link" onClick=${d().reconnect}>${r.reconnect}</button>
                </div>
            `}
        </div>
    `}var pi=30,vt=V(!1);async function jn(){vt.set(await d().people.mayInvite())}function At(t){M(r.invite,()=>s`<${$i} group=${t} />`)}async function di(t){let{conversations:e,groups:o}=d(),n=e.get()?.filter(({address:c,isGroup:l,left:m})=>l&&!m&&it(c))??[],i=n.slice(0,pi).map(({address:c})=>c),a=await Promise.all(i.map(c=>o.rights(c).catch(console.warn)));return n.filter(({address:c},l)=>c===t||a[l]?.mayInvite)}function $i({group:t=""}){let[e,o]=y(""),[n,i]=y(t),{value:a=t?[D(t)]:[]}=j(()=>di(t),[]);if(e)return s`<${hi} url=${e} />`;let c=async()=>o(await d().people.invitationLink({group:n||void 0}));return s`
        <${U} action=${r.createLink} errors=${{"not-allowed":"inviteFailed"}} onSubmit=${c}>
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
    `}function hi({url:t}){let e=T(null);k(()=>e.current?.focus(),[]);let o=()=>navigator.share({url:t}).catch(console.warn);return s`
        <div class="form">
            <p>${r.sendLink}</p>
            <p class="invitation">${t}</p>
            <div class="buttons">
                ${"share"in navigator&&s`
                    <button class="button" onClick=${o}>
                        <${P} name="Share2" />
                        ${r.share}
                    </button>
                `}
                <button ref=${e} class="button primary" onClick=${()=>gt(t)}>
                    <${P} name="Copy" />
                    ${r.copyLink}
                </button>
            </div>
        </div>
    `}function qn({group:t,isPublic:e}){let[o,n]=e?[r.makePrivate,r.makePrivateHint]:[r.makePublic,r.makePublicHint];return s`<${I} icon=${e?"Lock":"Users"} label=${o} onClick=${()=>X(o,n,()=>d().groups.setPublic(t,!e))} />`}var gi={invalid:"noSuchGroup","item-not-found":"noSuchGroup",conflict:"nameTaken","not-authorized":"needsPassword"},te=()=>M(r.newGroup,()=>s`<${bi} />`,"tall"),zn=()=>M(r.joinGroup,()=>s`<${Xn} />`);function Me(t){let{isGroup:e,left:o}=D(t);e&&!o?N(t):M(r.joinGroup,()=>s`<${Xn} group=${t} />`)}function Vn(t){M(r.addMembers,e=>s`<${wi} group=${t} close=${e} />`,"tall")}function bi(){let[t,e]=y([]);async function o({name:n}){let i=t.map(({address:a})=>a);await Xt(await d().groups.create({name:n.trim(),members:i}))}return s`
        <${U} action=${r.createGroup} onSubmit=${o}>
            <${Vt} label=${r.groupName} />
            <${Jt} selected=${t} onChange=${e} />
        <//>
    `}function Xn({group:t}){let[e,o]=y(!1);async function n({address:i,nickname:a,password:c}){try{await d().groups.join(mt(i),{nickname:a.trim(),password:c})}catch(l){throw se(l)==="not-authorized"&&o(!0),l}await Xt(mt(i))}return s`
        <${U} action=${r.join} errors=${gi} onSubmit=${n}>
            <${dt}
                label=${r.groupAddress}
                name="address"
                defaultValue=${t}
                inputmode="email"
                autocapitalize="none"
                autocomplete="off"
                autofocus
            />
            <${Vt} label=${r.nameInGroup} name="nickname" defaultValue=${E(d().address)} />
            ${e&&s`<${dt} label=${r.password} name="password" type="password" autocomplete="off" />`}
        <//>
    `}function wi({group:t,close:e}){let[o,n]=y([]),i=$(F(t)).map(({address:m})=>m),a=$(go(t)).messages.flatMap(({event:m})=>m?.address??[]),c=it(t)?[...new Set(a)].map(m=>({address:m})):[];async function l(){await Promise.all(o.map(({address:m})=>d().groups.invite(t,m))),await ut(t),e(),o.length>0&&ht(r.invited)}return s`
        <${U} action=${r.add} onSubmit=${l}>
            <${Jt} selected=${o} onChange=${n} suggested=${c} excluded=${i} />
        <//>
    `}var Je=t=>Z.get().address===t&&Rt();function Te(t){M(r.leaveGroup,e=>s`<${vi} summary=${t} close=${e} />`)}function Kn({address:t,name:e}){X(r.deleteGroup,C(r.deleteGroupHint,{name:E(t,e)}),async()=>{await d().groups.delete(t),Je(t)})}function vi({summary:t,close:e}){let{address:o,name:n,isPublic:i}=t;j(()=>ut(o),[]);let a=$(Ot(o))?.isLastOwner,c=$(F(o)).filter(u=>!tt(u)),l=c.filter(({assignableRoles:u})=>a&&u.includes("owner"));l.sort((u,f)=>Number(Dt(f))-Number(Dt(u)));async function m({successor:u}){u&&await d().groups.setRole(o,u,"owner"),await d().groups.leave(o),e(),Je(o)}if(a&&c.length===0&&!i){let u=()=>d().groups.delete(o).then(e).then(()=>Je(o));return s`
            <${U} action=${r.deleteGroup} isDanger onCancel=${e} onSubmit=${u}>
                <p>${r.onlyMember} ${C(r.deleteGroupHint,{name:E(o,n)})}</p>
            <//>
        `}return s`
        <${U} action=${r.leaveGroup} isDanger onCancel=${e} onSubmit=${m}>
            <p>${C(r.leaveHint,{name:E(o,n)})} ${!i&&r.leavePrivateHint}</p>
            ${l.length>0&&s`
                <label class="field">
                    ${r.nextOwner}
                    <select name="successor">
                        ${l.map(u=>s`<option value=${u.address}>${H(u)}</option>`)}
                    </select>
                </label>
            `}
        <//>
    `}var Qn=t=>M(r.groupInfo,()=>s`<${Oi} group=${t} />`,"drawer");function yi(t,e){let{groups:o}=d(),{address:n="",nickname:i="",isMuted:a,assignableRoles:c,mayBeMuted:l}=e,m=H(e),u=()=>ut(t),f=h=>c.includes(h),p=h=>()=>o.setRole(t,n,h).then(u),g=D(t).isPublic?"banned":"none";return[{icon:"MessageCircle",label:r.sendMessage,run:()=>N(n||`${t}/${i}`)},f("admin")&&{icon:"Shield",label:r.makeAdmin,run:p("admin")},f("member")&&Dt(e)&&{icon:"Shield",label:r.dismissAdmin,run:p("member")},f("owner")&&{icon:"Crown",label:r.makeOwner,run:()=>X(r.makeOwner,C(r.makeOwnerHint,{name:m}),p("owner"))},l&&{icon:a?"Mic":"MicOff",label:a?r.allowWriting:r.muteMember,run:()=>o.setMuted(t,e,!a).then(u)},f(g)&&{icon:"UserMinus",label:r.removeMember,isDanger:!0,run:()=>X(r.removeMember,C(r.removeMemberHint,{name:m}),p(g))}]}function ki({group:t,member:e}){let o=H(e),n=C(r.optionsFor,{name:o}),i=a=>ct(a,n,yi(t,e));return s`
        <li class="row">
            <${K} address=${e.address} name=${o} detail=${tt(e)?r.you:e.address} />
            ${e.isMuted&&s`<${P} name="MicOff" label=${r.muted} />`}
            ${Dt(e)&&s`<span class="chip">${e.role==="owner"?r.owner:r.admin}</span>`}
            ${!tt(e)&&s`<${Y} label=${n} onClick=${i} />`}
        </li>
    `}function Ye({group:t}){let e=$(Ot(t))?.mayInvite,o=$(vt)&&e&&it(t);return s`
        ${e&&s`<${I} icon="UserPlus" label=${r.addMembers} onClick=${()=>Vn(t)} />`}
        ${o&&s`<${I} icon="Link" label=${r.inviteByLink} onClick=${()=>At(t)} />`}
    `}function xi({group:t}){let e=$(F(t)),{error:o,isLoading:n}=j(()=>ut(t),[t]);return s`
        <div class="section">
            <h3>${r.members}${e.length>0&&` (${e.length})`}</h3>
            <${Ye} group=${t} />
            ${o&&s`<p class="problem" role="alert">${It(o)}</p>`}
            ${n&&e.length===0&&s`<${J} />`}
            <ul aria-label=${r.members}>
                ${e.map(i=>s`<${ki} key=${i.address??i.nickname} group=${t} member=${i} />`)}
            </ul>
        </div>
    `}function Oi({group:t}){$(d().conversations);let e=D(t),o=$(Ot(t)),n=o?.mayEdit&&!e.left,i=()=>Kn(e);async function a(c){await d().groups.setProfile(t,c),await ko(t)}return s`
        <${pe} address=${t} name=${e.name} isGroup onName=${n&&a} onPicture=${n&&a} />
        ${!e.left&&s`
            <${xi} group=${t} />
            <div class="section">
                <h3>${e.isPublic?r.publicGroup:r.privateGroup}</h3>
                ${n&&s`<${qn} group=${t} isPublic=${e.isPublic} />`}
                <${I} icon="Copy" label=${r.copyAddress} onClick=${()=>gt(t)} />
                <${I} icon="LogOut" label=${r.leaveGroup} isDanger onClick=${()=>Te(e)} />
                ${o?.mayDelete&&s`
                    <${I} icon="Trash2" label=${r.deleteGroup} isDanger onClick=${i} />
                `}
            </div>
        `}
    `}function Pe(t){let{address:e,name:o,pinned:n,muted:i,archived:a,markedUnread:c,unread:l,latest:m,isGroup:u,left:f}=t,p=d().conversation(e),g=()=>Z.get().address===e&&Rt();async function h(){m&&p.markRead(m,{includesUnreadable:!0}),c&&await p.setFlags({markedUnread:!1})}function b(){return g(),p.setFlags({markedUnread:!0})}function w(){let A=C(r.deleteChatHint,{name:E(e,o)});X(r.deleteChat,A,()=>p.delete().then(g))}let v=l>0||c?{icon:"CheckCheck",label:r.markRead,run:h}:{icon:"MessageSquareDot",label:r.markUnread,run:b},x=!!m||u;return[x&&{icon:n?"PinOff":"Pin",label:n?r.unpin:r.pin,run:()=>p.setFlags({pinned:!n})},{icon:i?"Bell":"BellOff",label:i?r.unmute:r.mute,run:()=>p.setFlags({muted:!i})},x&&{icon:a?"ArchiveRestore":"Archive",label:a?r.unarchive:r.archive,run:()=>p.setFlags({archived:!a}).then(()=>a||g())},x&&v,u&&!f&&{icon:"LogOut",label:r.leaveGroup,isDanger:!0,run:()=>Te(t)},x&&{icon:"Trash2",label:r.deleteChat,isDanger:!0,run:w}]}var Ci=20;function ee({chats:t,label:e=r.chats,onOpen:o}){let{address:n}=$(Z),[i,a]=y(Ci);Mt(()=>a(1/0),[]);let c=t.slice(0,i);return s`
        <ul aria-label=${e} onClick=${o}>
            ${c.map(l=>s`<${Si} key=${l.address} summary=${l} isOpen=${l.address===n} />`)}
        </ul>
    `}function Si({summary:t,isOpen:e}){let{address:o,isGroup:n,latest:i,muted:a,pinned:c,unread:l,markedUnread:m}=t,u=st(o,t.name),f=C(r.optionsFor,{name:u}),p=h=>ct(h,f,Pe(t));return Q(()=>s`
        <li class=${_("chat-row",{unread:l||m,muted:a})}>
            <button class="row" aria-current=${e} onClick=${()=>N(o)} ...${ce(p)}>
                <${at} address=${o} name=${u} isGroup=${n} />
                <span class="row-text">
                    <span class="line">
                        <bdi class="name">${u}</bdi>
                        ${i&&s`<time>${$e(i.time)}</time>`}
                    </span>
                    <span class="line">
                        <span class="detail"><${Ei} summary=${t} isOpen=${e} /></span>
                        ${a&&s`<${P} name="BellOff" label=${r.muted} />`}
                        ${c&&s`<${P} name="Pin" label=${r.pinned} />`}
                        ${(l>0||m)&&s`<${Ze} count=${m?0:l} />`}
                    </span>
                </span>
            </button>
            <${Y} icon="ChevronDown" label=${f} onClick=${p} />
        </li>
    `,[t,e,u,Ct(Date.now())])}function Ze({count:t}){let e=t>99?"99+":t||"";return s`<span class="badge" role="img" aria-label=${C(r.unreadCount,{count:e}).trim()}>${e}</span>`}function Ei({summary:{address:t,latest:e,isGroup:o,left:n},isOpen:i}){let a=d().conversation(t),c=$(a.typing),[l]=$(ft(t)).files,m=$(a.draft)||l&&(q(l)?.kind==="voice"?r.voice:l.name);return $(F(t)),n?r.notMember:c.length>0?s`<em>${Se(c,{address:t,isGroup:o})}</em>`:m&&!i?s`
            <em>${r.draft}</em>
            ${` ${m}`}
        `:e?s`
        ${e.isOwn&&e.state!=="sent"&&s`<${Ce} state=${e.state} />`}
        ${(o||e.isOwn)&&s`
            <bdi>${B(e).name}</bdi>
            ${": "}
        `}
        <${Wt} message=${e} />
    `:r.noMessages}var Jn=16;function Yn(t,e){let o=()=>({conversation:e,onDevice:e?Wo(e):!1}),n=async()=>t?d().search(t,o()):[],[i,a]=y(0);k(()=>d().onRetraction(()=>a(m=>m+1)),[]);let{value:c=[],...l}=j(n,[t,i],Fe);return{messages:c,...l}}function Zn({query:t,onOpen:e}){let o=$(d().conversations)??[],{found:n,isLoading:i}=Qt(t),a=Yn(t),c=o.filter(({address:m,name:u})=>m===t||kt(E(m,u),t)),l=n.filter(m=>!c.some(({address:u})=>u===m.address));return s`
        ${c.length>0&&s`
            <h3>${r.chats}</h3>
            <${ee} chats=${c} onOpen=${e} />
        `}
        <${Ht} people=${l} onOpen=${e} />
        <${er} query=${t} ...${a} hasOthers=${i||c.length+l.length>0} />
        <${De} />
    `}var tr=t=>M(r.searchChat,()=>s`<${Ai} address=${t} />`,"drawer");function Ai({address:t}){let[e,o]=y(""),n=Yn(e.trim(),t);return s`
        <${$t} label=${r.search} value=${e} onChange=${o} autofocus />
        <div class="picker">
            <${De} address=${t} />
            ${e.trim()&&s`<${er} query=${e.trim()} ...${n} />`}
        </div>
    `}function er({query:t,messages:e,isLoading:o,error:n,hasOthers:i}){return o?s`<${J} />`:n?s`<${z} icon="CircleAlert" text=${It(n)} />`:e.length===0?!i&&s`<${z} icon="Search" text=${r.nothingFound} />`:s`
        <h3>${r.messages}</h3>
        <ul aria-label=${r.messages}>
            ${e.map(a=>s`<${Mi} message=${a} query=${t} />`)}
        </ul>
    `}function Li(t,e){let[o]=e.toLowerCase().split(/\s+/),n=Et(t).text,i=[n,t.file?.name].find(m=>m?.toLowerCase().includes(o));if(!i)return n;let a=i.toLowerCase().indexOf(o),c=[...i.slice(0,a)],l=(c.length>Jn?"…":"")+c.slice(-Jn).join("");return s`
        ${l}
        <mark>${i.slice(a,a+o.length)}</mark>
        ${i.slice(a+o.length)}
    `}function Mi({message:t,query:e}){let{address:o,isGroup:n,name:i}=D(t.conversation),a=st(o,i);return s`
        <li>
            <button class="row" onClick=${()=>N(o,{...t})}>
                <${at} address=${o} name=${a} isGroup=${n} size="medium" />
                <span class="row-text">
                    <span class="line">
                        <bdi class="name">${a}</bdi>
                        <time>${$e(t.time)}</time>
                    </span>
                    <span class="detail">
                        ${(n||t.isOwn)&&`${B(t).name}: `} ${Li(t,e)}
                    </span>
                </span>
            </button>
        </li>
    `}var or=t=>M(r.contactInfo,()=>s`<${Ti} address=${t} />`,"drawer");function to(t){X(r.block,C(r.blockHint,{name:E(t)}),()=>d().people.block(t))}function Ti({address:t}){let{people:e}=d(),o=$(e.contacts).find(l=>l.address===t),n=$(e.blocked).includes(t),i=({name:l})=>e.add(t,l),a=()=>R(e.add(t),r.requestSent),c=()=>X(r.removeContact,r.removeContactHint,()=>e.remove(t));return s`
        <${pe} address=${t} name=${o?.name} onName=${o&&i} />
        <div class="section">
            <${I} icon="Copy" label=${r.copyAddress} onClick=${()=>gt(t)} />
            ${o?s`<${I} icon="UserMinus" label=${r.removeContact} onClick=${c} />`:s`<${I} icon="UserPlus" label=${r.addContact} onClick=${a} />`}
            ${n?s`<${I} icon="Ban" label=${r.unblock} onClick=${()=>R(ue(t))} />`:s`<${I} icon="Ban" label=${r.block} isDanger onClick=${()=>to(t)} />`}
        </div>
    `}var nr=12;function Pi({address:t,isGroup:e,left:o}){let n=$(d().conversation(t).typing),i=$(F(t)),a=$(d().people.contacts).find(m=>m.address===t),c=$(d().people.blocked).includes(t),l=Qe();if(!d().conversations.get())return"";if(n.length>0)return Se(n,{address:t,isGroup:e});if(e){let m=i.filter(u=>!tt(u));return o||m.length===0?r.group:[...m.slice(0,nr).map(H),m.length>nr?"…":r.you].join(", ")}return a?l||c||a.presence==="offline"?"":r[a.presence]:t}function rr({summary:t}){let{address:e,isGroup:o}=t,n=d().conversations.get()?t.name:r.title,i=o?r.groupInfo:r.contactInfo,a=()=>o?Qn(e):or(e);function c(l){let m=!o&&!d().people.blocked.get().includes(e);ct(l,r.chatOptions,[{icon:"Info",label:i,run:a},Ho(e),...Pe(t),m&&{icon:"Ban",label:r.block,isDanger:!0,run:()=>to(e)}])}return s`
        <div class="bar chat-header">
            <${O} icon="ArrowLeft" label=${r.back} look="back" onClick=${Rt} />
            <h2>
                <button class="row" title=${i} onClick=${a}>
                    <${K} address=${e} name=${n} isGroup=${o} detail=${Pi(t)} />
                </button>
            </h2>
            ${t.muted&&s`<${P} name="BellOff" label=${r.muted} />`}
            <${O} icon="Search" label=${r.searchChat} onClick=${()=>tr(e)} />
            <${Y} label=${r.chatOptions} onClick=${c} />
        </div>
    `}function ir(t,e,o){let{start:n,end:i}=o.beforeDrawing(e),{isAtEnd:a}=o,[c,l]=y("idle"),[m,u]=y(""),f=rt(),p=async()=>l("idle");function g(w){c==="idle"&&(l("loading"),w().then(p,()=>l("failed")))}function h(){let w=o.nearEdges();w.top&&n===0&&e.hasOlder?g(t.loadOlder):w.bottom&&i===e.messages.length&&e.hasNewer&&g(t.loadNewer);let v=e.messages.slice(n,i).find(({key:x})=>x===o.topKey);u(v?Ft(v.time):""),o.isAtEnd!==a&&f()}function b(){o.measure();let w=o.nearEdges();w.top&&n>0||w.bottom&&i<e.messages.length?f():h()}return zt(p),k(()=>{o.restore(),h()}),k(()=>{let w=o.element.current,v=new ResizeObserver(()=>o.restore());return w&&[w,...w.children].forEach(x=>v.observe(x)),()=>v.disconnect()},[]),{start:n,end:i,day:m,onScroll:b,retry:p,hasFailed:c==="failed"}}var Ii=100,Ri={messages:[],isLoading:!0,hasOlder:!1,hasNewer:!1},sr=({isOwn:t,event:e})=>!t&&!e;function ar(t,e,o){let{messages:n,isLoading:i,hasOlder:a}=e,[c,l]=y(!1),m=$(d().status).state==="online"&&a&&!c,u=T({count:o,key:"",label:o<Ii?r.unreadMessages:r.manyUnread}).current;if(u.count>0&&!i){let f=n.filter(sr);(f.length>=u.count||!m)&&(u.key=f.slice(-u.count)[0]?.key??"",u.count=0)}return k(()=>{u.count>0&&a&&t.loadOlder().then(()=>l(t.get()===e),()=>l(!0))},[e]),{firstUnread:u,state:u.count>0?Ri:e}}function cr({address:t,markedUnread:e},{messages:o,isLoading:n,hasNewer:i},a){let c=d().conversation(t),l=T(!0),m=T("");function u(){if(n||i||document.hidden||!l.current&&!(a&&document.hasFocus()))return;l.current=!1;let f=o.filter(sr).at(-1),p=f&&`${f.key} ${f.file?.url}`;!p||p===m.current||(m.current=p,c.markRead(f),me(t).catch(console.warn))}k(u,[o,n,i,a]),G(window,"focus",u),G(document,"visibilitychange",u),k(()=>{e&&c.setFlags({markedUnread:!1}).catch(console.warn)},[])}function lr({address:t}){let[e,o]=y("");function n(i){i.conversation===t&&o(`${B(i).name}: ${Et(i).text}`)}return k(()=>d().onMessage(n),[t]),Mt(()=>{let i=setTimeout(()=>o(""),2e3);return()=>clearTimeout(i)},[e]),s`<div class="unseen" aria-live="polite">${e}</div>`}function mr({message:{key:t,conversation:e,event:o}}){let{type:n="joined",address:i=""}=o??{},a=F(e).get().find(u=>u.address===i),{value:c}=j(async()=>i?d().people.names([i]):void 0,[i]),l=it(e)?E(i,c?.get(i)??(a&&H(a))):i,m={joined:r.memberJoined,left:r.memberLeft,removed:r.memberRemoved}[n];return s`<p class="day event" data-key=${t}>${C(m,{name:l||r.somebody})}</p>`}function ur(t){let[e,o]=y("");return Mt(()=>{if(!t)return;let n=t.replace(/^aesgcm:/i,"https:").split("#")[0];fetch(n,{method:"HEAD",credentials:"omit"}).then(({status:i})=>[404,410].includes(i)&&o(t),()=>{})},[t]),e===t}var Di=4,Ni=50;function fr(t,e){Ao({label:r.photo,look:"dialog viewer",content:o=>s`<${Fi} timeline=${t} first=${e} close=${o} />`})}function Fi({timeline:t,first:e,close:o}){let{messages:n,hasOlder:i}=$(t),[a,c]=y(e),[l,m]=y(1),u=T(null),f=n.flatMap(S=>et(S).flatMap(L=>Gt(L)||L.url===e.url?{message:S,file:L}:[])),p=f.findIndex(({message:S,file:L})=>S.key===a.key&&L.url===a.url);function g(S){let L=f[p+S];L&&(c({key:L.message.key,url:L.file.url}),m(1))}if(k(()=>{p<0&&o(),p===0&&i&&t.loadOlder().catch(console.warn)},[p,a]),k(()=>St(n[0].conversation).subscribe(S=>S&&o()),[]),G(window,"keydown",S=>{let L={ArrowLeft:-1,ArrowRight:1}[S.key],W=u.current?.parentElement===[...document.querySelectorAll("dialog")].at(-1);L&&W&&l===1&&g(L)}),p<0)return null;let{message:h,file:b}=f[p],w=Bt(h,n),{text:v}=w??h,x=S=>xe(S,h,w,b),A=(S,L)=>({"aria-disabled":!S,onClick:()=>S&&L()});return s`
        <div ref=${u} class="bar">
            <h2 class="row-text">
                <bdi class="name">${B(h).name}</bdi>
                <span class="detail">${Ft(h.time)}, ${de(h.time)}</span>
            </h2>
            <${O} icon="Forward" label=${r.forward} onClick=${()=>ke(h,w)} />
            <${O} icon="Download" label=${r.download} onClick=${()=>R(Ut(b))} />
            <${Y} label=${r.messageOptions} onClick=${x} />
            <${O} icon="X" label=${r.close} autofocus onClick=${o} />
        </div>
        <${Bi} key=${b.url} file=${b} zoom=${l} onZoom=${m} onMove=${g} />
        ${v&&s`<p class="viewer-caption" dir="auto">${v.slice(0,300)}</p>`}
        <div class="bar viewer-tools">
            <${O} icon="ChevronLeft" label=${r.previousPhoto} ...${A(p>0,()=>g(-1))} />
            <${O} icon="ZoomOut" label=${r.zoomOut} ...${A(l>1,()=>m(l/2))} />
            <${O} icon="ZoomIn" label=${r.zoomIn} ...${A(l<Di,()=>m(l*2))} />
            <${O} icon="ChevronRight" label=${r.nextPhoto} ...${A(p<f.length-1,()=>g(1))} />
        </div>
    `}function Bi({file:t,zoom:e,onZoom:o,onMove:n}){let i=T(null),a=T(0),c=i.current,l=c&&{x:(c.scrollLeft+c.clientWidth/2)/c.scrollWidth,y:(c.scrollTop+c.clientHeight/2)/c.scrollHeight};k(()=>{let f=i.current;!f||!l||f.scrollTo(l.x*f.scrollWidth-f.clientWidth/2,l.y*f.scrollHeight-f.clientHeight/2)},[e]);function m({pointerType:f,buttons:p,movementX:g,movementY:h}){f==="mouse"&&p===1&&i.current?.scrollBy(-g,-h)}function u({clientX:f,isPrimary:p}){let g=a.current-f,h=(window.visualViewport?.scale??1)>1.01;p&&e===1&&!h&&Math.abs(g)>Ni&&n(Math.sign(g))}return s`
        <div
            ref=${i}
            class=${_("stage",{zoomed:e>1})}
            style=${{"--zoom":String(e)}}
            role="group"
            aria-label=${r.photo}
            tabindex="0"
            onDblClick=${()=>o(e>1?1:2)}
            onPointerDown=${({clientX:f})=>a.current=f}
            onPointerMove=${m}
            onPointerUp=${u}
        >
            <${ge} link=${t.url} alt=${t.name} draggable=${!1} />
        </div>
    `}var Gi=V(void 0);function _i(t){try{return new URL(t).host}catch{return t}}function pr({file:t,message:e,timeline:o}){let n=Cn(e.key),{name:i,url:a,progress:c=0}=t,l=$(Kt(a)?tn(a??""):Gi),m=t.size??l?.total,[u,f]=y(""),[p,g]=y(!1),{state:h}=$(d().status);k(()=>g(!1),[h,a]);let b=ur(p?a:void 0),w=q(t),v=_t(t),x=()=>g(!0),A=u===a||ne(a??"")&&!(Kt(a)&&w?.kind==="video"),S=en(w&&A&&!p?a:void 0,x),L=_("file",{frame:v}),W=Lt=>s`
        <${P} name=${w?.icon??"FileText"} />
        <span class="row-text">
            <bdi class="name">${je(t)}</bdi>
            <small>${Lt}${m&&a?` · ${re(m)}`:""}</small>
        </span>
    `;if(!a){let Lt=e.state!=="failed"&&s`<progress aria-label=${r.uploading} value=${c}></progress>`;return n?s`<${Sn} photo=${n}>${Lt}<//>`:s`<div class=${L}>${W(Lt||i)}</div>`}if(b)return s`<div class=${L} style=${v}>${W(r.fileGone)}</div>`;let ot=ne(a)?r.download:C(r.loadFrom,{site:_i(a)}),[jt,nt]=Kt(a)?["button",{onClick:()=>R(Ut(t))}]:["a",{href:a,download:i,target:"_blank",rel:"noopener noreferrer"}],co=Kt(a)&&!ne(a)?r.siteRefuses:r.cannotShow,yt=l?.total&&s`<progress aria-label=${r.loading} max="100" value=${l.percent}></progress>`,lo=()=>s`
        <${jt} class=${L} style=${v} ...${nt}>${W(yt||(p?co:ot))}<//>
    `;if(!w||p)return lo();if(!A)return s`<button class="file" onClick=${()=>f(a)}>${W(ot)}</button>`;if(!S)return s`<div class=${L} style=${v}>${W(yt||r.loading)}</div>`;if(!v)return s`${w.kind==="audio"&&lo()}<${Ae} url=${S} onError=${x} />`;if(w.kind==="video"){let Lt=({target:Fr})=>Fr.videoWidth===0&&x();return s`
            <video
                class="frame"
                style=${v}
                src=${S}
                aria-label=${r.video}
                controls
                playsinline
                preload="metadata"
                onLoadedData=${Lt}
                onError=${x}
            />
        `}return s`
        <button class="frame" style=${v} onClick=${()=>fr(o,{key:e.key,url:a})}>
            <img loading="lazy" decoding="async" src=${S} alt=${r.photo} onError=${x} />
        </button>
    `}var eo=String.raw`[^\s<>"“”„«»‹›\p{Cf}\u3000-\u303f\uff00-\uff20]`,oo=String.raw`[\p{Script=Latin}\d_-]`,Ui=String.raw`(?:${oo}{1,63}\.){1,6}(?<ending>[a-z]{2,24})(?!${oo}|://)`,Hi=new RegExp([String.raw`(?<scheme>https?://|xmpp:|mailto:)${eo}+`,String.raw`geo:(?<latitude>-?[\d.]+),(?<longitude>-?[\d.]+)${eo}*`,String.raw`(?<user>[\p{Script=Latin}\w.+-]{1,64}@)?${Ui}(?::\d+)?(?<path>/${eo}*)?`,`${oo}+`].join("|"),"giu"),Wi=/^(com|org|net|edu|gov|info|io|app|dev|eu|at|au|be|br|ca|ch|cn|de|dk|es|fr|it|jp|mx|nl|se|tv|tw|uk)$/,dr={")":"(","]":"[","}":"{"};function ji(t){let e=i=>t.split(i).length,o=Object.fromEntries(Object.keys(dr).map(i=>[i,e(i)-e(dr[i]??"")])),n=t.length;for(;".,;:!?'’…،؛؟".includes(t[n-1])||o[t[n-1]]-- >0;)n--;return t.slice(0,n)}function $r(t){let e=[];for(let{0:o,index:n,groups:i={}}of t.matchAll(Hi)){let{scheme:a,latitude:c,longitude:l,user:m,ending:u,path:f}=i;if(!a&&!c&&!u)continue;let p=ji(o),g=n+p.length,h=b=>e.push({start:n,end:g,url:b,isPlace:!!c});a?p.length>a.length&&h(a.toLowerCase()+p.slice(a.length)):c?h(`https://www.openstreetmap.org/?mlat=${c}&mlon=${l}&zoom=16`):(!/[/@\\.]/.test(t.charAt(n-1))||t.endsWith("..",n))&&(m?h(`mailto:${p}`):(/^www\./i.test(p)||(f?/^[a-z]+$/:Wi).test(u))&&h(`https://${p}`))}return e}var qi={"*":"strong",_:"i","~":"s","`":"code"},zi=5,no=t=>/\s/.test(t),hr=t=>({tag:"span",parts:[{range:[t,t+1]}]});function Vi(t,e,o){for(let n=e+2;n<o;n++)if(t[n]===t[e]&&!no(t[n-1]))return n;return-1}function gr(t,[e,o]){let n=[],i=new Set,a=e;for(let c=e;c<o;c++){let[l,m]=[t[c],t[c+1]??" "],u=qi[l];if(!u||i.has(l)||no(m)||m===l||c>e&&!no(t[c-1]))continue;let f=Vi(t,c,o);if(f<0){i.add(l);continue}let p=[c+1,f],g=u==="code"?[{range:p,isLiteral:!0}]:gr(t,p);n.push({range:[a,c]},{tag:u,parts:[hr(c),...g,hr(f)]}),a=f+1,c=f}return[...n,{range:[a,o]}]}function br(t,e,o=0){let n=[],i=l=>t.slice(...e[l]),a=l=>o<zi&&i(l).startsWith(">"),c=!1;for(let l=0,m=0;l<e.length;l=++m){let u=/^```[^`]*$/.test(i(l))&&l+1<e.length;if(u){do m++;while(m<e.length&&i(m)!=="```");let[f,p]=e[l],h=(p-f>3?[[f+3,p],...e.slice(l+1,m)]:e.slice(l+1,m)).flatMap(b=>[{range:b,isLiteral:!0},`
`]);n.push({tag:"pre",parts:h})}else if(a(l)){for(;m+1<e.length&&a(m+1);)m++;let f=e.slice(l,m+1).map(([p,g])=>[p+(t[p+1]===" "?2:1),g]);n.push({tag:"blockquote",parts:br(t,f,o+1)})}else{c&&n.push(`
`);for(let f of gr(t,e[l]))n.push(f)}c=!u&&!a(l)}return n}function wr(t,e=0){let o=[];for(let n of t.slice(e).split(`
`))o.push([e,e+n.length]),e+=n.length+1;return br(t,o)}var Xi=new RegExp("^(?:(?:\\p{RI}{2}|\\p{Extended_Pictographic}(?:\\uFE0F|\\p{Emoji_Modifier}|\\u200D\\p{Extended_Pictographic})*) ?){1,3}$","u"),Ki=/[\u0590-\u08FF\uFB1D-\uFDFF\uFE70-\uFEFC]/;function Qi({url:t,isPlace:e},o){if(!t.startsWith("xmpp:"))return s`<a href=${t} target="_blank" rel="noopener noreferrer">${e?`📍 ${r.place}`:o}</a>`;let n=mt(t);if(!Pt(n))return o;function i(a){a.preventDefault(),t.includes("?join")?Me(n):N(n)}return s`<a href=${t} onClick=${i}>${o}</a>`}function vr(t){let e=[],o=0;for(let n of $r(t))e.push(t.slice(o,n.start),Qi(n,t.slice(n.start,n.end))),o=n.end;return[...e,t.slice(o)]}function yr({text:t,mentions:e},[o,n]){let i=[];for(let a of e){if(a.start<o||a.end>n)continue;let c=t.slice(a.start,a.end);i.push(vr(t.slice(o,a.start)),s`<b class="mention">${c}</b>`),o=a.end}return[...i,...vr(t.slice(o,n))]}function kr(t,e){return e.flatMap(o=>o===`
`?o:"tag"in o?s`<${o.tag}>${kr(t,o.parts)}<//>`:o.isLiteral?t.text.slice(...o.range):yr(t,o.range))}function xr({message:t}){let{text:e,isUnstyled:o}=t,n=e.startsWith(Yt)?Yt.length:0,i=o?yr(t,[n,e.length]):kr(t,wr(e,n)),a=_("text",{"large-emoji":Xi.test(e),"two-way":Ki.test(e),me:n});return s`<div class=${a} dir="auto">${n>0&&s`<b>${We(t)} </b>`}${i}</div>`}function Or(t){let{message:e,caption:o,original:n,originalCaption:i,isFirst:a,isTabStop:c,isExplainedBelow:l}=t,{timeline:m,isGroup:u,mayWrite:f,members:p,onShowOriginal:g}=t,{key:h,isOwn:b,replyTo:w,retracted:v,error:x}=e,{name:A,address:S}=B(e),L=u&&a&&!b,[W]=et(e),ot=yt=>xe(yt,e,o),jt=()=>ve(e);function nt(yt){xt()&&!yt.target.closest("a, button, input, video")&&ot(yt)}return Q(()=>s`
        <article
            class=${_("message",{own:b,first:a})}
            style=${W&&_t(W)}
            data-key=${h}
            data-caption=${o?.key}
        >
            ${L&&s`<${at} address=${S} name=${A} size="small" />`}
            <div class="message-body">
                <div class=${_("bubble",{"has-file":W})} onClick=${nt} ...${ce(ot)}>
                    <bdi class=${L?"author":"unseen"} style=${fe(S??A)}>${A}</bdi>
                    <${No} message=${e} />
                    ${e.isForwarded&&s`<small class="forwarded"><${P} name="Forward" />${r.forwarded}</small>`}
                    ${w&&s`
                        <button class="quote" onClick=${()=>g(e)}>
                            <${Ee} message=${n} caption=${i} replyTo=${w} />
                        </button>
                    `}
                    <${Ji} ...${{message:e,caption:o,timeline:m,isExplainedBelow:l}} />
                    <${Yi} message=${o??e} members=${p} />
                </div>
                <${Go} parts=${[e,o]} />
                <${_e} message=${e} mayWrite=${f} />
                ${o&&s`<${_e} message=${o} mayWrite=${f} />`}
                ${x&&s`<${Zi} message=${e} />`}
            </div>
            ${!v&&s`
                <div class="message-tools">
                    ${f&&He(e,u)&&s`<${O} icon="Reply" label=${r.reply} tabindex="-1" onClick=${jt} />`}
                    <${Y}
                        icon="Ellipsis"
                        label=${r.messageOptions}
                        tabindex=${c?0:-1}
                        onClick=${ot}
                    />
                </div>
            `}
        </article>
    `,[e,o,n,i,W,u,a,c,l,f,p,A])}function Ji({message:t,caption:e,timeline:o,isExplainedBelow:n}){let{retracted:i,unsupported:a,invitesTo:c,file:l,text:m}=t;$(d().people.blocked);let u=c&&s`<p><button class="link" onClick=${()=>Me(c)}>${r.openGroup}</button></p>`;if(i||a||bt(t)||!(l||m)){let f=a==="call"?r.callHint:i?.reason;return s`
            <span class="notice">
                <${Wt} message=${t} />
                ${f&&s`<small>${f}</small>`}
                ${a==="encrypted"&&!n&&s`<${Do} message=${t} />`}
            </span>
            ${u}
        `}return s`
        ${et(t).map(f=>s`<${pr} file=${f} message=${t} timeline=${o} />`)}
        ${[t,e].map(f=>f?.text&&s`<${xr} message=${f} />`)}
        ${u}
    `}function Yi({message:t,members:e}){let{isEdited:o,isOwn:n,retracted:i,time:a,state:c}=t;return s`
        <span class="stamp">
            ${o&&!i&&s`<span>${r.edited}</span>`}
            <${Bo} message=${t} />
            <time>${de(a)}</time>
            ${n&&(!i||c==="queued")&&s`<${Ce} ...${kn(t,e)} />`}
        </span>
    `}function Zi({message:t}){let e=d().conversation(t.conversation),o={failed:r.notSent,unconfirmed:r.unconfirmed},n=async()=>await To(t)&&e.retry(t);return s`
        <div class="failure" role="alert">
            <p>
                <b>${o[t.state]??r.changeFailed}</b>
                <br />
                ${It(t.error)}
            </p>
            <button class="link" onClick=${()=>R(n())}>${r.retry}</button>
            <button class="link" onClick=${()=>R(e.discard(t))}>${r.discard}</button>
        </div>
    `}var ts=3e5,es=1e3,os=100,ns=1.9,rs=1.2;function ro(t,{isOwn:e,nickname:o,sender:n,time:i}){return!t||t.event||Ct(t.time)!==Ct(i)?!1:t.isOwn===e&&(e||t.nickname===o&&t.sender===n)&&i-t.time<ts}function Cr(t){if(!t?.file||t.text||t.replyTo||t.error||t.isForwarded||!t.encryption&&be(t.conversation))return!1;let{file:e}=t;return et(t).length===1&&(e.url?Gt(e):q(e)?.kind==="photo")}function is(t){let e=[],o=1/0;for(let n of t)o>=ns&&(e.push([]),o=0),e[e.length-1].push(n),o+=on(n.file);return o<rs?[...e.slice(0,-2),e.slice(-2).flat()]:e}function ss(t,e){if(!e||e.error&&!t.error||!t.retracted&&!!e.encryption!=!!t.encryption)return;let o=t.retracted&&e.retracted?.by===t.retracted.by&&e.time-t.time<es;return e.captionOf===t.key||o&&ro(t,e)?e:void 0}function Sr(t,{start:e,end:o},n,i){let a=f=>{let[p,g]=[t[f-1],t[f]];return Cr(g)&&Cr(p)&&ro(p,g)&&g.key!==n.key},c=e;for(;c>e-os&&a(c);)c--;let l=t.slice(c,o).filter(({retracted:f,event:p})=>!f&&!p).at(-1);function m(f,p,g,h){let b=f.replyTo?.key&&t.find(({key:w})=>w===f.replyTo?.key);return s`
            <${Or}
                key=${f.key}
                originalCaption=${b&&Bt(b,t)?.text}
                isExplainedBelow=${Ro(f,h)}
                isTabStop=${(g??f)===l}
                ...${{message:f,caption:g,original:b,isFirst:p,...i}}
            />
        `}let u=[];for(let f=c,p=c+1;f<o;f=p++){let[g,h]=[t[f-1],t[f]],{key:b,time:w,isOwn:v}=h;for(;p<o&&a(p);)p++;let x=t.slice(f,p),A=x.length===1?ss(h,t[p]):void 0;A&&p++,(!g||Ct(g.time)!==Ct(w))&&u.push(s`<h3 key="day ${b}" class="day">${Ft(w)}</h3>`);let S=b===n.key||A?.key===n.key;S&&u.push(s`<h3 key="unread" class="unread-line">${n.label}</h3>`);let L=S||!ro(g,h);h.event?u.push(s`<${mr} key=${b} message=${h} />`):x.length===1?u.push(m(h,L,A,t[p])):u.push(s`
                <div key="album ${b}" class=${_("album",{own:v,first:L})}>
                    ${i.isGroup&&L&&!v&&s`<${as} message=${h} />`}
                    ${is(x).map(W=>s`<div class="album-row">${W.map(ot=>m(ot,!1))}</div>`)}
                </div>
            `)}return u}function as({message:t}){let{name:e,address:o}=B(t);return s`
        <${at} address=${o} name=${e} size="small" />
        <bdi class="author" style=${fe(o??e)} aria-hidden="true">${e}</bdi>
    `}var cs=20,ls=ae("[aria-haspopup]");async function ms(t,e){for(let o=0;o<cs;o++){let n=t.get().messages.find(i=>i.key===e.key)?.replyTo?.key;if(n)return n;await t.loadOlder()}throw new pt(r.originalMissing)}function us(t,e){let o=$(t),n=()=>o.messages.filter(({ids:i})=>!i.stanza);return Q(()=>e&&o.error?{...o,messages:n(),hasOlder:!1}:o,[o,e])}function Ar({summary:t,timeline:e,scroller:o,around:n,onShowNewest:i}){let a=rt(),c=us(e,t.left),{state:l,firstUnread:m}=ar(e,c,n||t.markedUnread?0:t.unread);Q(()=>m.key&&o.goTo(m.key,!1),[m.key]),Q(()=>n&&o.goTo(fs(l.messages,n),!0),[l.isLoading]);let u=ir(e,l,o);cr(t,l,o.isAtEnd);let f=Q(()=>w=>{R(ms(e,w).then(v=>o.goTo(v,!0))).then(a)},[]),{address:p,isGroup:g}=t,h=F(p).get(),b={timeline:e,isGroup:g,mayWrite:!wt(p),members:h,onShowOriginal:f};return s`
        <div class=${_("history",{"of-group":g})}>
            <div
                ref=${o.element}
                class="log"
                role="log"
                aria-live="off"
                aria-label=${r.messages}
                tabindex="0"
                onScroll=${u.onScroll}
                onKeyDown=${ls}
            >
                <div class="log-content">
                    ${l.hasOlder&&s`<${Er} ...${u} />`}
                    <${ps} state=${l} left=${t.left} />
                    ${Sr(l.messages,u,m,b)}
                    ${h.length===1&&!t.left&&s`
                        <div class="first-steps"><${Ye} group=${p} /></div>
                    `}
                    ${l.hasNewer&&s`<${Er} ...${u} />`}
                </div>
            </div>
            ${u.day&&s`<p class="day floating" aria-hidden="true">${u.day}</p>`}
            ${!o.isAtEnd&&s`
                <div class="to-newest">
                    ${t.unread>0&&s`<${Ze} count=${t.unread} />`}
                    <${O} icon="ChevronDown" label=${r.toNewest} onClick=${i} />
                </div>
            `}
        </div>
    `}function fs(t,e){let o=t.filter(({time:i})=>i<=e.time).reverse();return(t.find(({key:i})=>i===e.key)??o.find(({text:i})=>i===e.text)??o[0])?.key??e.key}function Er({hasFailed:t,retry:e}){return s`
        <div class="edge">
            ${t?s`<button class="button" onClick=${e}>${r.loadMore}</button>`:s`<${J} />`}
        </div>
    `}function ps({state:{isLoading:t,error:e,messages:o},left:n}){let i=$(d().status).state==="offline";return t?i?s`<${z} icon="WifiOff" text=${r.historyOffline} />`:s`<${J} />`:e?s`<${z} icon="Info" text=${n?r.membersOnly:r.noHistory} />`:o.length===0&&s`<${z} icon="MessageCircle" text=${r.sayHello} />`}var io=t=>t.offsetTop+t.offsetHeight,Ie=class{element={current:null};isAtEnd=!0;#n=!0;#o=0;#r="";#t;#e;goTo(e,o){this.#e={key:e,isHighlighted:o}}beforeDrawing({messages:e,hasNewer:o}){this.measure();let n=this.#e?.key??(this.isAtEnd?void 0:this.#t?.key),i=n?e.findIndex(m=>m.key===n):-1,a=e.length-140,c=Math.max(0,i<0?a:Math.min(i-55,a)),l=Math.min(e.length,c+140);return this.#n=l===e.length&&!o,{start:c,end:l}}measure(){if(!this.element.current)return;let{scrollTop:e,scrollHeight:o,clientWidth:n,clientHeight:i}=this.element.current,a=`${n} ${i}`;o-e-i<24?this.isAtEnd||=this.#n:e<this.#o&&a===this.#r&&(this.isAtEnd=!1);let c=this.#s().find(l=>io(l)>e);this.#t=c&&{key:c.dataset.key,bottom:io(c)},this.#o=e,this.#r=a}restore(){let e=this.element.current;if(!e)return;let[o,n]=[this.#i(this.#e?.key),this.#i(this.#t?.key)];if(o)this.isAtEnd=!1,e.scrollTop=o.offsetTop-e.clientHeight/3,this.#e?.isHighlighted&&o.animate({background:["var(--highlight)","transparent"]},3e3);else if(this.isAtEnd)e.scrollTop=e.scrollHeight;else if(n&&this.#t){let i=io(n)-this.#t.bottom;i!==0&&(e.scrollTop=this.#o+i)}this.#e=void 0,this.measure()}get topKey(){return this.isAtEnd||this.#o<24?void 0:this.#t?.key}nearEdges(){let{scrollTop:e=0,scrollHeight:o=0,clientHeight:n=0}=this.element.current??{};return{top:e<700,bottom:o-e-n<700}}#i(e){return e?this.#s().find(({dataset:o})=>o.key===e||o.caption===e):void 0}#s(){return[...this.element.current?.querySelectorAll("[data-key]")??[]]}};var ds=1e3;function $s({address:t,isGroup:e,left:o}){let{state:n}=$(d().status);$(F(t)),k(()=>{if(!e||o||n!=="online")return;let i=0,a=()=>{i=0,ut(t).catch(console.warn)};a();let c=m=>{(m===t||F(t).get().some(f=>f.address===m))&&(i||=setTimeout(a,ds))},l=[d().groups.onMembers(c),d().people.onProfile(c)];return()=>{for(let m of l)m();clearTimeout(i)}},[e,o,n])}function hs(){let t=T(null),e=T(document.activeElement).current;return k(()=>(t.current?.contains(document.activeElement)||t.current?.focus(),()=>{!Z.get().address&&e instanceof HTMLButtonElement&&e.focus({preventScroll:!0})}),[]),t}function Lr({summary:t,around:e}){let{address:o}=t,n=bo(o,e),i=Q(()=>new Ie,[n]);$(d().people.blocked);let a=rt(),c=hs();$s(t);function l(){if(n.get().hasNewer)return N(o);i.measure(),i.isAtEnd=!0,a()}let m=wt(o),u={timeline:n,onShowNewest:l};return s`
        <section ref=${c} class="chat" tabindex="-1" aria-label=${st(o,t.name)}>
            <${rr} summary=${t} />
            <${Le} />
            <${Ar} key=${n} summary=${t} scroller=${i} around=${e} ...${u} />
            ${m?s`<${gs} summary=${t} obstacle=${m} />`:s`<${Hn} address=${o} ...${u} />`}
            <${lr} address=${o} />
        </section>
    `}function gs({summary:{address:t,mayRejoin:e},obstacle:o}){let n=(i,a)=>s`<button class="button" onClick=${()=>R(a(t))}>${i}</button>`;return s`
        <div class="read-only">
            <p role="status">${r[o]}</p>
            ${o==="youBlocked"&&n(r.unblock,ue)}
            ${o==="notMember"&&e&&n(r.rejoin,i=>d().groups.join(i))}
        </div>
    `}var so=()=>M(r.newChat,()=>s`<${bs} />`,"tall");function bs(){let[t,e]=y(""),{found:o,isLoading:n}=Qt(t.trim()),i=$(vt);return s`
        <${$t} label=${r.nameOrUsername} value=${t} onChange=${e} autofocus=${!xt()} />
        <div class="picker">
            ${!t&&s`
                <${I} icon="Users" label=${r.newGroup} onClick=${te} />
                <${I} icon="AtSign" label=${r.joinGroup} onClick=${zn} />
                ${i&&s`<${I} icon="UserPlus" label=${r.invite} onClick=${()=>At()} />`}
            `}
            <${Ht} people=${o} />
            ${t&&o.length===0&&s`<${Be} query=${t} isLoading=${n} onTry=${N} />`}
        </div>
    `}function Re(){return s`
        <div class="first-steps">
            <${I} icon="Search" label=${r.findPerson} onClick=${so} />
            <${I} icon="Users" label=${r.newGroup} onClick=${te} />
            ${$(vt)&&s`<${I} icon="UserPlus" label=${r.invite} onClick=${()=>At()} />`}
        </div>
    `}function Mr(){let{groups:t,people:e}=d(),o=$(t.invitations),n=$(e.requests);return o.length+n.length===0?null:s`
        <ul aria-label=${r.requests}>
            ${o.map(i=>s`<${ws} key=${i.group} ...${i} />`)}
            ${n.map(i=>s`
                <li key=${i} class="request">
                    <div class="row"><${K} address=${i} detail=${C(r.wantsContact,{address:i})} /></div>
                    <${Tr}
                        accept=${()=>e.add(i).then(()=>N(i))}
                        decline=${()=>e.remove(i)}
                    />
                </li>
            `)}
        </ul>
    `}function ws({group:t,name:e=r.group,from:o}){let{groups:n}=d(),i=C(r.invitedBy,{name:st(o)});return s`
        <li class="request">
            <div class="row"><${K} name=${e} detail=${i} isGroup /></div>
            <${Tr}
                accept=${()=>n.join(t).then(()=>Xt(t))}
                decline=${()=>n.leave(t)}
            />
        </li>
    `}function Tr({accept:t,decline:e}){return s`
        <div class="buttons">
            <button class="button" onClick=${()=>R(e())}>${r.decline}</button>
            <button class="button primary" onClick=${()=>R(t())}>${r.accept}</button>
        </div>
    `}var vs=8,ys=20,ks=ae("input, button.row");function xs(t){ct(t,r.menu,[{icon:"Users",label:r.newGroup,run:te},vt.get()&&{icon:"UserPlus",label:r.invite,run:At},{icon:"Smile",label:r.profile,run:Ne},{icon:"KeyRound",label:r.account,run:()=>open(Qo(),"_blank","noopener")},{icon:"LogOut",label:r.logOut,isDanger:!0,run:Jo}])}function Pr(){let[t,e]=y(""),{address:o}=d();return s`
        <section class="sidebar" aria-label=${r.chats} onKeyDown=${ks}>
            <div class="bar">
                <button class="icon-button" aria-label=${r.profile} title=${r.profile} onClick=${Ne}>
                    <${at} address=${o} name=${st(o)} size="small" />
                </button>
                <h2>${r.chats}</h2>
                <${O} icon="SquarePen" label=${r.newChat} onClick=${so} />
                <${Y} label=${r.menu} onClick=${xs} />
            </div>
            <${$t} label=${r.search} value=${t} onChange=${e} />
            <${Le} />
            <${Fo} />
            <div class="sidebar-content">
                ${t.trim()?s`<${Zn} query=${t.trim()} onOpen=${()=>e("")} />`:s`<${Os} />`}
            </div>
            <${zo} isDismissible />
        </section>
    `}function Os(){let[t,e]=y(!1),o=$(d().conversations),n=$(d().groups.invitations),i=o?.filter(l=>l.archived)??[];if(k(()=>e(!1),[i.length===0]),!o)return s`<${Ss} />`;if(t)return s`
            <${I} icon="ArrowLeft" label=${r.allChats} onClick=${()=>e(!1)} />
            <h3>${r.archived}</h3>
            <${ee} chats=${i} label=${r.archived} />
        `;let a=n.map(({group:l})=>l),c=o.filter(l=>!l.archived&&!(l.left&&a.includes(l.address)));return s`
        ${i.length>0&&s`
            <${I}
                icon="Archive"
                label="${r.archived} (${i.length})"
                onClick=${()=>e(!0)}
            />
        `}
        <${Mr} />
        <${ee} chats=${c} />
        ${o.length<vs&&s`<${Cs} conversations=${o} />`}
    `}function Cs({conversations:t}){let e=$(d().people.contacts);if(e.length+t.length===0)return s`<${z} icon="MessageCircle" text=${r.noChats}><${Re} /><//>`;let o=e.filter(n=>!t.some(({address:i})=>i===n.address));return s`<${Ht} people=${o.slice(0,ys)} />`}function Ss(){return s`
        <div class="skeleton" role="progressbar" aria-label=${r.loading}>
            ${Array.from({length:6},()=>s`
                    <div class="row">
                        <span class="avatar"></span>
                        <span class="row-text"></span>
                    </div>
                `)}
        </div>
    `}function Es({conversation:t,mentions:e,text:o}){let{address:n}=d(),i=Yo(t)?.nickname??E(n);return o.includes(i)||e.some(a=>a.address===n||a.nickname===i)}async function ao(t,e){document.hasFocus()||globalThis.Notification?.permission!=="granted"||qt.get()?.isTrusted&&await qo(async o=>{await o.showNotification(t,{icon:"icon.png",...e});for(let n of await o.getNotifications({tag:e.tag}))n.body!==e.body&&n.close()})}async function As(t){let{address:e,name:o,muted:n,isGroup:i,isPublic:a}=D(t.conversation);if(n||a&&!Es(t))return;let{text:c}=Et(t),l=i?`${B(t).name}: ${c}`:c;await ao(E(e,o),{body:l,tag:e,renotify:!0,data:{jid:e,isRoom:i}})}function Ls(){let{invitations:t}=d().groups,e=t.get();return t.subscribe(o=>{for(let{group:n,name:i,from:a}of o){if(e.some(m=>m.group===n&&m.name===i))continue;let c=C(r.invitedBy,{name:E(a)}),l=e.some(m=>m.group===n);ao(i??r.group,{body:c,tag:n,silent:l}).catch(console.warn)}e=o})}function Ms(){let{requests:t}=d().people,e=new Set(t.get());return t.subscribe(o=>{for(let n of o.filter(i=>!e.has(i))){e.add(n);let i=C(r.wantsContact,{address:n});ao(E(n),{body:i,tag:`request ${n}`}).catch(console.warn)}})}function Ir(){k(()=>d().onMessage(e=>As(e).catch(console.warn)),[]),k(()=>d().onRetraction(e=>me(e).catch(console.warn)),[]),k(Ls,[]),k(Ms,[]);let{value:t}=j(()=>navigator.permissions.query({name:"notifications"}),[]);G(t,"change",()=>le().catch(console.warn))}function Rr(){let t=$(d().conversations)??[],e=$(d().groups.invitations).length+$(d().people.requests).length,o=t.reduce((n,{muted:i,unread:a})=>n+(i?0:a),e);k(()=>(document.title=o>0?`(${o>99?"99+":o}) ${r.title}`:r.title,navigator.setAppBadge?.(o).catch(console.warn),()=>{document.title=r.title}),[o])}function Dr(){let t=$(qt),[e]=fo(o=>reportError(o));return e?s`
            <main class="login">
                <h1 class="unseen">${r.title}</h1>
                <${z} icon="CircleAlert" text=${r.failed}>
                    <button class="button primary" onClick=${()=>location.reload()}>${r.retry}</button>
                <//>
            </main>
        `:s`
        <${t?Ts:$n} key=${t} />
        <${Lo} />
    `}function Ts(){let{address:t,around:e}=$(Z);$(d().conversations),k(()=>d().people.onProfile(xo),[]),Zo(),Ir(),Rr(),zt(jn),zt(le),G(window,"online",d().reconnect),G(window,"offline",Wn),G(document,"visibilitychange",()=>document.hidden||d().reconnect()),G(window,"beforeunload",a=>{!qt.get()?.isTrusted&&d().unsent.get().length>0&&a.preventDefault()});let o=T(!1),n=$(d().isListCurrent);($(d().status).state==="offline"||n)&&(o.current=!0);let i=o.current&&t&&D(t);return s`
        <main class=${_("messenger",{"has-chat":i})}>
            <h1 class="unseen">${r.title}</h1>
            <${Pr} />
            ${i?s`<${Lr} key=${t} summary=${i} around=${e} />`:s`<${Ps} />`}
        </main>
    `}function Ps(){let{address:t}=$(Z);return!$(d().conversations)||t?s`<div class="welcome"><${J} /></div>`:s`
        <div class="welcome">
            <img src="icon.svg" alt="" width="88" height="88" />
            <h2>${r.welcome}</h2>
            <p>${r.welcomeHint}</p>
            <${Re} />
            <small>${r.privacy}</small>
        </div>
    `}if(!window.HTMLDialogElement)throw new Error("This browser is too old.");var Is=fn();Eo();Co();mn();var[Nr]=await Promise.all([Is,ho,vo()]);Nr&&await pn(Nr);document.body.replaceChildren();uo(s`<${Dr} />`,document.body);
