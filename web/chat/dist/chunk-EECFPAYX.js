import{$a as O,$b as Rn,$c as Yn,Aa as d,Ab as $n,Ac as Qt,Ba as se,Bb as hn,Bc as Ie,Ca as N,Cb as le,Cc as Hn,Da as Ht,Db as gn,Dc as Ot,Ea as sn,Eb as Ce,Ec as Wn,Fa as an,Fb as wn,Fc as Rt,Gb as bn,Gc as Yt,Ha as be,Hb as M,Hc as jn,Ia as Wt,Ib as pt,Ic as j,Ja as Mt,Jb as xt,Jc as mt,Ka as i,Kb as yn,Kc as Jt,Lb as vn,Lc as Vn,Ma as S,Mb as kn,Mc as Re,Na as ye,Nb as xn,Nc as Kn,Oa as at,Ob as Sn,Oc as Zt,Pa as ve,Pb as Cn,Qa as jt,Qb as On,Qc as te,Ra as U,Rb as En,Sa as T,Sb as An,Sc as zn,Ta as Vt,Tb as Tn,Tc as qn,Ua as Kt,Ub as Mn,Va as cn,Vb as bo,Wa as bt,Wb as Ln,Wc as ee,Xa as ke,Xb as Pn,Xc as Xn,Ya as nt,Yb as Oe,Za as W,Zb as In,_a as P,_b as Ee,_c as Qn,ab as A,ac as St,ad as Jn,bb as Y,bc as Ae,bd as Zn,cb as K,cc as Te,cd as it,da as en,db as zt,dc as rt,dd as st,ea as wo,eb as Lt,ec as Nn,ed as Ne,fa as we,fb as ln,fc as Dn,ga as on,gb as mn,gc as Bn,gd as tr,hb as xe,hc as et,hd as vo,ib as Se,ic as Me,id as ko,jc as yo,jd as er,ka as nn,kb as tt,kc as Fn,kd as or,lb as vt,lc as _n,ld as nr,ma as k,mb as ae,mc as H,md as rr,na as Gt,nb as kt,nc as dt,nd as ir,oa as v,ob as un,oc as ct,pa as D,pb as z,pc as X,pd as sr,qa as V,qc as lt,ra as rn,rb as R,rc as Xt,sa as a,sb as ce,sc as Ct,ta as G,tb as qt,tc as Le,ua as Z,uc as F,va as $,vb as fn,vc as Gn,wa as I,wb as pn,wc as Pt,xa as Q,xb as dn,xc as It,ya as Ut,yb as L,yc as Un,za as ot,zb as J,zc as Pe}from"./chunk-NCAYRU6J.js";var Nt=Ht(()=>G(void 0)),De=t=>Nt(t.conversation).set({kind:"reply",message:t}),Be=t=>Nt(t.conversation).set({kind:"edit",message:t,text:t.text});var xo=250;function me(t){let{people:e,conversations:o}=d(),n=(o.get()??[]).filter(({isGroup:u,address:p})=>!u&&Kt(p)),{value:r=[],isLoading:s}=Q(()=>e.find(t),[t],t?xo:0),l=[...[...$(e.contacts),...n,...r].filter(({address:u,name:p})=>xt(`${M(u,p)} ${u.split("@")[0]}`,t)),...s?[]:r];Kt(bt(t))&&l.push({address:bt(t)});let m=new Map;for(let{address:u,name:p}of l)m.set(u,m.get(u)??p);let f=[...m].map(([u,p])=>({address:u,name:p}));return f.sort((u,p)=>M(u.address,u.name).localeCompare(M(p.address,p.name),Mt)),{found:f,isLoading:s}}function oe({people:t,onOpen:e}){return t.length===0?null:a`
        <h3>${i.people}</h3>
        <ul aria-label=${i.people} onClick=${e}>
            ${t.map(({address:o,name:n})=>a`
                <li key=${o}>
                    <button class="row" onClick=${()=>R(o)}>
                        <${et} address=${o} name=${n} />
                    </button>
                </li>
            `)}
        </ul>
    `}function So({query:t,isLoading:e,onTry:o}){if(e)return a`<${Y} />`;let n=`${ke(bt(t))}@${cn(d().address)}`;return a`
        <${K} icon="Search" text=${t?i.nobodyFound:i.typeName}>
            ${Kt(n)&&a`
                <button type="button" class="button" onClick=${()=>o(n)}>
                    ${S(i.tryAddress,{address:n})}
                </button>
            `}
        <//>
    `}function ar(t,e){let o=d().people.contacts.get().filter(({address:r})=>!e.includes(r));return[...new Set(o.flatMap(({groups:r=[]})=>r))].filter(r=>xt(r,t.trim())).sort((r,s)=>r.localeCompare(s,Mt,{numeric:!0})).map(r=>({name:r,people:o.filter(({groups:s})=>s?.includes(r))})).filter(({people:r})=>r.length>1)}function as({query:t,selected:e,excluded:o,onChange:n}){return ar(t,o).map(({name:r,people:s})=>{let c=e.filter(f=>!s.some(({address:u})=>u===f.address)),l=e.length-c.length===s.length,m=s.map(({address:f,name:u})=>({address:f,name:u}));return a`
            <label key="team ${r}" class="row">
                <${rt} name=${r} isGroup size="medium" />
                <span class="row-text">
                    <bdi class="name">${S(i.everybodyIn,{name:r})}</bdi>
                    <span class="detail">${S(i.peopleCount,{count:s.length})}</span>
                </span>
                <input type="checkbox" checked=${l} onChange=${()=>n(l?c:[...c,...m])} />
            </label>
        `})}function ue({selected:t,onChange:e,excluded:o=[],suggested:n=[],label:r=i.members,offersTeams:s}){let[c,l]=k(""),{found:m,isLoading:f}=me(c.trim()),u=n.filter(({address:g,name:b})=>xt(M(g,b),c.trim())),p=m.filter(g=>!u.some(({address:b})=>b===g.address)),h=[...u,...p].filter(({address:g})=>!o.includes(g)),w=g=>t.some(({address:b})=>b===g.address);function y(g){e(g),l("")}let x=g=>y(w(g)?t.filter(({address:b})=>b!==g.address):[...t,g]);return a`
        <${kt} label=${i.nameOrUsername} value=${c} onChange=${l} />
        <div class="picker" role="group" aria-label=${r}>
            ${s&&a`<${as} ...${{query:c,selected:t,excluded:o}} onChange=${y} />`}
            ${h.map(g=>a`
                <label key=${g.address} class="row">
                    <${et} ...${g} detail=${g.isGroup?i.group:void 0} />
                    <input type="checkbox" checked=${w(g)} onChange=${()=>x(g)} />
                </label>
            `)}
            ${h.length===0&&!(s&&ar(c,o).length>0)&&a`<${So} query=${c} isLoading=${f} onTry=${l} />`}
        </div>
        <div class="chips">
            ${t.map(g=>a`
                <button type="button" class="chip" onClick=${()=>x(g)}>
                    ${M(g.address,g.name)}
                    <${P} name="X" label=${i.remove} />
                </button>
            `)}
        </div>
    `}var Co={mayBeOvertaken:!0,separateCaption:!0};function cr(t){let{retracted:e,unsupported:o,invitesTo:n,file:r,text:s}=t;return!e&&!o&&!n&&!t.acceptsInvitation&&!St(t)&&!!(r?r.url:s)}function Fe(t,e){let o=t.map(({message:n,caption:r=n})=>({...n,text:r.text,encryption:n.encryption??r.encryption}));L(i.forward,n=>a`<${cs} messages=${o} close=${n} onSent=${e} />`,"tall")}function cs({messages:t,close:e,onSent:o}){let n=V(()=>new Map,[]),[r,s]=k([]),l={suggested:d().conversations.get()?.filter(({address:f})=>!Ct(f)&&f.includes("@")),excluded:d().people.blocked.get(),label:i.chats};async function m(){if(r.length===0)throw new at(i.chooseChat);for(let[f,{address:u}]of r.entries()){let p=t.find(({encryption:y})=>y),h=await Zn(p??t[0],u);if(!h)return;let w={...Co,mayBeOvertaken:t.length===1,...h};for(let y of t.slice(n.get(u)))await d().conversation(u).forward(y,w),n.set(u,(n.get(u)??0)+1);s(r.slice(f+1))}e(),o?.(),U(i.forwarded)}return a`
        <${tt} action=${i.send} onSubmit=${m}>
            <${ue} selected=${r} onChange=${s} ...${l} />
            ${t.some(({file:f})=>f)&&a`<small>${i.locationForwarded}</small>`}
        <//>
    `}var lr=65e3,_e=t=>t?{icon:"Video",text:i.videoCall}:{icon:"Phone",text:i.voiceCall};function mr({address:t}){if(!vo(t))return null;let e=[!1,!0].map(n=>{let{icon:r,text:s}=_e(n);return{icon:r,label:s,run:()=>ko(t,n)}}),o=n=>it(n,i.call,e);return a`
        ${e.map(({icon:n,label:r,run:s})=>a`<${O} icon=${n} label=${r} look="call-kind" onClick=${s} />`)}
        <${O} icon="Phone" label=${i.call} look="call-menu" aria-haspopup="menu" onClick=${o} />
    `}function ur({message:{conversation:t,isOwn:e,time:o},call:n}){let r=n.outcome?0:o+lr-Date.now(),s=Z();v(()=>{if(r<=0)return;let h=setTimeout(s,Math.min(r,lr));return()=>clearTimeout(h)});let c=n.outcome??(r>0?"ringing":"missed"),l=!e&&(c==="missed"||c==="busy"),{icon:m,text:f}=_e(n.isVideo),u={ringing:"",missed:e?i.noAnswer:i.callMissed,busy:e?i.callBusy:i.callMissed,declined:i.callDeclined,failed:i.callFailed,answered:n.seconds===void 0?i.callAnswered:Ot(n.seconds)}[c],p=()=>ko(t,n.isVideo);return a`
        <div class=${W("call-row",{missed:l})}>
            <${P} name=${l?"PhoneMissed":m} />
            <p>${f} <small>${u}</small></p>
        </div>
        ${c!=="ringing"&&vo(t)&&a`<button class="link" onClick=${p}>${e?i.callAgain:i.callBack}</button>`}
    `}var fe="/me ",ls={queued:{icon:"Clock",label:"waiting"},sent:{icon:"Check",label:"sent"},delivered:{icon:"CheckCheck",label:"delivered"},read:{icon:"CheckCheck",label:"read"},failed:{icon:"CircleAlert",label:"notSent"},unconfirmed:{icon:"CircleAlert",label:"unconfirmed"}},Oo=t=>t.isOwn?M(d().address):F(t).name;function pe(t){let e=j(t)?.kind;return e&&e!=="audio"?i[e]:t.name}function Dt(t){let{retracted:e,unsupported:o,invitesTo:n,file:r}=t,s=t.text.startsWith(fe)?`${Oo(t)} ${t.text.slice(fe.length)}`:t.text;return e?{icon:"Ban",text:e.by==="moderator"?i.removedByAdmin:i.deleted}:St(t)?{icon:"Ban",text:i.youBlocked}:t.call?_e(t.call.isVideo):o?{icon:o==="call"?"Phone":"Lock",text:i[o]}:t.acceptsInvitation?{icon:"UserPlus",text:i.invitationAccepted}:n?{icon:"Users",text:i.groupInvitation}:r?{icon:j(r)?.icon??"FileText",text:s||pe(r)}:s?{text:s}:{icon:"Info",text:i.unknownContent}}function ne({message:t}){$(d().people.blocked);let{icon:e,text:o}=Dt(t);return a`
        ${e&&a`<${P} name=${e} />`}
        <bdi>${o.slice(0,300)}</bdi>
    `}function Ge({state:t,detail:e}){let{icon:o,label:n}=ls[t];return a`<span class="state ${t}"><${P} name=${o} label=${e??i[n]} /></span>`}function Ue(t,{address:e,isGroup:o}){return o?t.length>1?i.severalTyping:S(i.nameTyping,{name:Pt(e,t[0])}):i.typing}function He({address:t,name:e,reaction:o}){let{nickname:n,emojis:r=[]}=o??{},s=n?Pt(t,n):M(t,e);return S(i.reacted,{name:s,emoji:r.join("")})}var We=G(void 0),fr=()=>We.set(void 0);z.subscribe(fr);ot.subscribe(fr);function pr({conversation:t,key:e}){import("./bar-6ENQTJPY.js").then(o=>z.get().address===t&&We.set({keys:[e],loaded:o}),()=>U(i.unreachable))}function dr({timeline:t,children:e}){let o=$(We);return o?a`<${o.loaded.Bar} keys=${o.keys} timeline=${t} />`:e}function je(t){let e=$(We);return e&&a`<${e.loaded.Box} keys=${e.keys} ...${t} />`}var ms=["👍","❤️","😂","😮","😢","🙏"],$r=({reactions:t})=>t.filter(({isOwn:e})=>e).map(({emoji:e})=>e);async function hr(t,e){let o=$r(t),n=o.includes(e)?o.filter(s=>s!==e):[...o,e],r=n.length>0?await Jn(t):{};r&&await T(d().conversation(t.conversation).setReactions(t,n,r))}function gr({message:t,close:e}){let o=$r(t),n=s=>hr(t,s);function r(s){Ne(s,(c,l)=>{l(),n(c)}),e()}return a`
        <div class="quick-reactions" role="group" aria-label=${i.react} onClick=${e}>
            ${ms.map(s=>a`
                <button role="menuitemcheckbox" aria-checked=${o.includes(s)} onClick=${()=>n(s)}>
                    ${s}
                </button>
            `)}
            <${O} role="menuitem" icon="Plus" label=${i.moreEmoji} onClick=${r} />
        </div>
    `}function Eo({message:t,mayReact:e}){return t.reactions.length===0?null:a`
        <div class="reactions">
            ${t.reactions.map(({emoji:o,senders:n,isOwn:r})=>a`
                <button
                    key=${o}
                    aria-pressed=${r}
                    disabled=${!e}
                    title=${wr(n,t.conversation)}
                    onClick=${()=>hr(t,o)}
                >
                    <span>${o}</span>
                    <small>${n.length}</small>
                </button>
            `)}
        </div>
    `}function wr(t,e){let{isGroup:o}=N(e);return t.map(n=>o?Pt(e,n):M(n)).join(", ")}function br(t,e){let o=e.map(({emoji:n,senders:r})=>a`
            <li class="row">
                ${n}
                <bdi>${wr(r,t)}</bdi>
            </li>
        `);L(i.reactions,()=>a`
            <ul>
                ${o}
            </ul>
        `)}function yr({state:t,readBy:e},o){if(!e||t!=="sent")return{state:t};let n=({address:r,nickname:s})=>e.some(c=>c.address?c.address===r:c.nickname===s);return o.length>0&&o.every(r=>lt(r)||n(r))?{state:"read"}:{state:"delivered",detail:S(i.readByCount,{count:e.length})}}function vr({conversation:t,readBy:e=[]}){let o=e.map(({address:n,nickname:r})=>a`
        <li class="row">
            <${et}
                address=${nt(t)?n:void 0}
                name=${r&&Pt(t,r)}
            />
        </li>
    `);L(i.readers,()=>a`<ul>${o}</ul>`)}function Ao({isOwn:t,retracted:e,unsupported:o,state:n,file:r,moreFiles:s,text:c}){return t&&!e&&!o&&!s&&n!=="failed"&&(!r||!!(r.url&&c))}function Ve({retracted:t,state:e,ids:o},n){return!t&&e!=="failed"&&!!(n?o.stanza:o.origin??o.id)}function us(t){L(i.report,e=>{async function o({reason:n,includesText:r}){await d().people.report(t,n,{includesText:!!r}),e(),U(i.reported)}return a`
            <${tt} action=${i.report} isDanger onCancel=${e} onSubmit=${o}>
                <p>${i.reportQuestion}</p>
                <label class="choice">
                    <input type="radio" name="reason" value="abuse" defaultChecked />
                    ${i.abuse}
                </label>
                <label class="choice">
                    <input type="radio" name="reason" value="spam" />
                    ${i.spam}
                </label>
                <${Ln} message=${t} />
            <//>
        `})}var fs=({conversation:t,isOwn:e})=>!N(t).left&&!!(e||dt(t).get()?.mayModerate);async function ps(t){for(let e of t)await(e.isOwn?d().conversation(e.conversation).retract(e):d().groups.moderate(e))}function Ke(t,e,o,n){let{conversation:r,isOwn:s,retracted:c}=e;if(c)return;let{isGroup:l}=N(r),{file:m=mt(e)[0],hasReactions:f=!0}=n??{},u=o?[e,o]:[e],p=o??e,h=St(e)?"":p.text,w=f?u.flatMap(C=>C.reactions):[],y=F(e).address??"",x=!Ct(r),b=[x&&Ve(e,l)&&{icon:"Reply",label:i.reply,run:()=>De(e)},cr(e)&&{icon:"Forward",label:i.forward,run:()=>Fe([{message:e,caption:o}])},n?{icon:"Search",label:i.showInChat,run:()=>R(r,{...e})}:{icon:"Check",label:i.select,run:()=>pr(e)},w.length>0&&{icon:"Smile",label:i.reactions,run:()=>br(r,w)},s&&!!e.readBy&&{icon:"CheckCheck",label:i.readers,run:()=>vr(e)},h!==""&&{icon:"Copy",label:i.copy,run:()=>Vt(h)},zn(m)&&{icon:"Image",label:i.copyPhoto,run:()=>qn(m)},!!m?.url&&{icon:"Download",label:i.download,run:()=>te(m)},x&&Ao(p)&&{icon:"Pencil",label:i.edit,run:()=>Be(p)},l&&!s&&y!==""&&{icon:"MessageCircle",label:i.writePrivately,run:()=>R(y)},fs(e)&&{icon:"Trash2",label:i.delete,isDanger:!0,run:()=>J(i.deleteForAll,ds(i.deleteHint,e),()=>ps(u))},!s&&{icon:"Flag",label:i.report,isDanger:!0,run:()=>us(p)}];it(t,i.messageOptions,b,C=>Le(r)&&Ve(e,l)&&f&&a`<${gr} message=${e} close=${C} />`)}function ds(t,{conversation:e}){return!N(e).isGroup&&be([d().address,e])?`${t} ${i.keptForAdmins}`:t}var $s=/[\x88ˆ]%\0[\x04\r]\0\0\0\x01|%[\x88ˆ][\x04\r]\0\x01\0\0\0/,hs=/GPSLatitude|ISO6709|CMT4II\*|freeGPS |[+-]\d\d\.\d{3,}[+-]\d{3}\.\d{3,}([+-][\d.]+)?\//,gs=/\.(7z|rar|tar\.\w+|tgz)$/i,ws=/PK\x01\x02[^]{42}[^\0]{1,1000}?\.(dng|hei[cf]|jpe?g|mov|mp4)/i,To=4e6,bs=100;async function kr(t){for(let e=0;e<t.size;e+=To){let o=await we(t,e,e+To+bs);if($s.test(o)||hs.test(o))return!0}return!1}async function xr(t){return gs.test(t.name)?!0:await we(t,0,2)==="PK"&&ws.test(await we(t,-To))}var Mo=/\.(avif|bmp|gif|hei[cf]|jfif|jpe?g|png|webp)$/i,ys=/Exif|eXIf|EXIF|exif|adobe\.xmp|Raw profile|Photoshop 3\.0/,vs=/^.PNG[^]*acTL|^RIFF[^]*ANIM/,Sr=3e6,ks=1e6,Lo=t=>Mo.test(t.name)||t.type==="image/jpeg",Po=async t=>ys.test(await t.text());async function ze(t){let e=en(new Uint8Array(await t.arrayBuffer()));if(!e)throw new Error("The format is unknown.");return new Blob([e],{type:t.type})}function xs(t){let{data:e}=t.getImageData(0,0,t.canvas.width,t.canvas.height);for(let o=3;o<e.length;o+=4)if(e[o]<255)return!0;return!1}async function Ss(t,e){let o=Math.min(1,Math.sqrt(Sr/(t.width*t.height))),[n,r]=[t.width,t.height].map(f=>Math.max(1,Math.round(f*o))),s=Dn(n,r);s.drawImage(t,0,0,n,r);let c=e.type!=="image/jpeg"&&xs(s),l=await Bn(s,c?"image/png":"image/jpeg");return{name:l.type===e.type&&Mo.test(e.name)?e.name:e.name.replace(Mo,"")+(c?".png":".jpg"),blob:l,width:n,height:r}}async function Cr(t){let e=await Nn(t),o={name:t.name,blob:t,width:e.width,height:e.height},n=await t.slice(0,256).text(),r=vs.test(n),s=e.width*e.height<=Sr&&t.size<=ks,c=/\.(gif|jpe?g|png|webp)$/i.test(t.name);if(n.startsWith("GIF8"))return o;if(r&&n.startsWith("RIFF"))return{...o,blob:await ze(t)};if((r||s)&&c&&!await Po(t))return o;try{return{...await Ss(e,t),original:o}}catch{return{...o,blob:await ze(t),original:o}}}var Cs=3e3,yt=Ht(()=>G({files:[],preparations:0,wantsOriginals:!1,refusals:[]}));function $t(t,e){let o=yt(t);o.set({...o.get(),...e(o.get())})}var de=(t,e)=>$t(t,({files:o})=>({files:[...o,e]}));function Or(t){let{files:e,wantsOriginals:o}=yt(t).get();return $t(t,()=>({files:[],wantsOriginals:!1,refusals:[]})),e.map(n=>o&&n.original?{...n.original,warning:"locationKept"}:n)}async function Os(t){let e=Object.assign(document.createElement("video"),{preload:"metadata",src:URL.createObjectURL(t)});return await new Promise(o=>{e.onloadedmetadata=e.onerror=o,setTimeout(o,Cs)}),URL.revokeObjectURL(e.src),{width:e.videoWidth,height:e.videoHeight}}async function Es(t){try{return await Cr(t)}catch{let e={name:t.name,blob:t};return await Po(t)?ze(t).then(o=>({...e,blob:o,original:e}),()=>({...e,warning:"locationKept"})):e}}async function As(t){let e=j(t)?.kind==="video"&&await Os(t),o={name:t.name,blob:t,...e};if(await xr(t))return{...o,warning:"locationInside"};try{let n=await on(t);return n===t?o:{...o,blob:n,original:o}}catch{return{...o,warning:"locationKept"}}}async function Ts(t){let e=d().maxFileBytes()??1/0;function o({size:r}){if(r>0&&r<=e)return;let s=r>0?i.fileTooLarge:i.fileEmpty;throw new at(S(s,{name:t.name,size:ye(e)}))}Lo(t)||o(t);let n=await(Lo(t)?Es(t):As(t));return o(n.blob),!n.warning&&await kr(n.blob)&&(n.warning="locationKept"),n}async function qe(t,e,o=[]){let n=r=>$t(t,({refusals:s})=>({refusals:[...s,r]}));$t(t,({preparations:r})=>({preparations:r+1,refusals:[]}));for(let r of e){let{name:s}=r;try{o.includes(s)?n(S(i.isFolder,{name:s})):de(t,await Ts(r))}catch(c){let l=c instanceof at;n(l?c.message:S(i.fileUnreadable,{name:s}))}}$t(t,({preparations:r})=>({preparations:r-1}))}var Io=G(!1);function Er(){let t=()=>Io.set(!1);Io.set(!0),d().reconnect(),d().ping().then(t,t)}function Ro(){let{state:t}=$(d().status);return $(Io)||t==="offline"}function Xe(){let t=Ro();return a`
        <div class="connection" role="status">
            ${t&&a`
                <div class="note warning">
                    <${P} name="WifiOff" />
                    <p>${i.offline}</p>
                    <button class="link" onClick=${d().reconnect}>${i.reconnect}</button>
                </div>
            `}
        </div>
    `}var Ms=Ht(()=>G([]));function No(t){try{return new URL(t.replace(/^aesgcm:/i,"https:")).host}catch{return t}}function Ar(t,e){let o=Ms(t),n=No(e);return{site:n,isAllowed:$(o).includes(n)||Wt(e),allow:()=>o.set([...new Set([...o.get(),n])])}}function Qe(t){let[e,o]=k("");return Gt(()=>{if(!t)return;let n=t.replace(/^aesgcm:/i,"https:").split("#")[0];fetch(n,{method:"HEAD",credentials:"omit"}).then(({status:r})=>[404,410].includes(r)&&o(t),()=>{})},[t]),e===t}var Ls=t=>new Promise(e=>{let o=t.subscribe(({isLoading:n})=>n||e(o()))}),Ye=class{shown=G(void 0);#t;#e;#s;#n;#o;#r=()=>{};constructor(e,o){this.#t=e,this.#e=e.files,this.#s=o,this.#o=(e.chat??e.files)?.subscribe(()=>this.#c()),this.#c()}async move(e){let o=this.#n=Symbol();try{for(;this.#n===o&&this.#m(e)&&(this.#c(),!!await this.#u(e)););let n=this.#n===o&&this.#l(e);n&&(this.#s={key:n.message.key,url:n.file.url})}finally{this.#n===o&&(this.#n=void 0),this.#c()}}close(){this.#n=void 0,this.#o?.(),this.#r()}#i(e){let o=e?.get().messages.flatMap(c=>this.#t.viewableIn(c).map(l=>({message:c,file:l}))),{key:n,url:r}=this.#s,s=o?.findIndex(c=>c.message.key===n&&c.file.url===r);if(!(!e||!o||s===void 0||s<0))return{...e.get(),all:o,index:s}}#a(){return this.#i(this.#e)??this.#i(this.#t.chat)}#l(e){let o=this.#a();return o?.all[o.index+e]}#m(e){return!!(this.#a()?.[e<0?"hasOlder":"hasNewer"]&&!this.#l(e))}async#u(e){if(this.#e&&this.#i(this.#e))return await(e<0?this.#e.loadOlder():this.#e.loadNewer()),!0;let o=this.#e?.get().isLoading?this.#e:this.#f();if(!o)return!1;await Ls(o);let{error:n}=o.get();if(n)throw n;return!!this.#i(o)}#f(){let e=this.shown.get();if(!e)return;this.#r();let o=this.#e=this.#t.openFiles(e.message),n=o.subscribe(()=>this.#c());return this.#r=()=>{n(),o.close()},o}#c(){let e=this.#i(this.#t.chat),o=e??this.#i(this.#e),n=r=>!!this.#l(r)||this.#m(r);this.shown.set(o&&{...o.all[o.index],messages:o.messages,hasReactions:!!e,hasPrevious:n(-1),hasNext:n(1),isSeeking:!!this.#n})}};var Ps=4,Is=50,Rs=t=>d().conversation(t.conversation).timeline({around:t,onlyFiles:!0}),Ns=t=>mt(t).filter(e=>e.url&&Vn(e));function Tr(t,e){fn({label:i.photo,look:"dialog viewer",content:o=>a`<${Ds} timelines=${t} first=${e} close=${o} />`})}function Ds({timelines:t,first:e,close:o}){let n=V(()=>new Ye({...t,openFiles:Rs,viewableIn:Ns},e),[]),r=$(n.shown),[s,c]=k(1),l=D(null),m=C=>T(n.move(C));if(v(()=>()=>n.close(),[]),v(()=>r?c(1):o(),[r?.message.key,r?.file.url]),v(()=>r&&Nt(r.message.conversation).subscribe(C=>C&&o()),[]),I(window,"keydown",C=>{let E={ArrowLeft:-1,ArrowRight:1}[C.key],B=l.current?.parentElement===[...document.querySelectorAll("dialog")].at(-1);E&&B&&s===1&&!Mr(C)&&m(E)}),!r)return null;let{message:f,file:u,hasPrevious:p,hasNext:h}=r,w=Jt(f,r.messages),{text:y}=w??f,x=j(u)?.kind==="photo",g=C=>Ke(C,f,w,r),b=(C,E)=>({"aria-disabled":!C,onClick:()=>C&&E()});return a`
        <div ref=${l} class="bar">
            <h2 class="row-text">
                <bdi class="name">${F(f).name}</bdi>
                <span class="detail">${Qt(f.time)}, ${Pe(f.time)}</span>
            </h2>
            ${r.isSeeking&&a`<${Y} />`}
            <${O} icon="Forward" label=${i.forward} onClick=${()=>Fe([{message:f,caption:w}])} />
            <${O} icon="Download" label=${i.download} onClick=${()=>T(te(u))} />
            <${st} label=${i.messageOptions} onClick=${g} />
            <${O} icon="X" label=${i.close} autofocus onClick=${o} />
        </div>
        <${Fs} key=${u.url} zoom=${s} onZoom=${x?c:void 0} onMove=${m}>
            <${Bs} ...${r} isRequested=${u.url===e.url} />
        <//>
        ${y&&a`<p class="viewer-caption" dir="auto">${y.slice(0,300)}</p>`}
        <div class="bar viewer-tools">
            <${O} icon="ChevronLeft" label=${i.previousPhoto} ...${b(p,()=>m(-1))} />
            <${O} icon="ZoomOut" label=${i.zoomOut} ...${b(s>1,()=>c(s/2))} />
            <${O} icon="ZoomIn" label=${i.zoomIn} ...${b(x&&s<Ps,()=>c(s*2))} />
            <${O} icon="ChevronRight" label=${i.nextPhoto} ...${b(h,()=>m(1))} />
        </div>
    `}var Mr=({target:t})=>t instanceof HTMLVideoElement;function Bs({message:t,file:e,isRequested:o}){let{url:n=""}=e,r=j(e)?.kind==="video",{site:s,isAllowed:c,allow:l}=Ar(t.conversation,n),[m,f]=k(o||!(r&&Rt(n))),[u,p]=k(!1),h=()=>p(!0),w=m&&(c||o),y=Yt(w?n:void 0,h),x=Qe(u?n:void 0);if(u)return a`<${K} icon="CircleAlert" text=${x?i.fileGone:i.cannotShow} />`;if(!w){let g=()=>{l(),f(!0)};return a`
            <${K} icon=${r?"Video":"Image"} text=${e.name}>
                <button class="button" onClick=${g}>${c?i.play:S(i.loadFrom,{site:s})}</button>
            <//>
        `}return y?r?a`<video src=${y} aria-label=${i.video} controls playsinline preload="metadata" onError=${h} />`:a`<img src=${y} alt=${e.name} draggable=${!1} onError=${h} />`:a`<${Y} />`}function Fs({zoom:t,onZoom:e,onMove:o,children:n}){let r=D(null),s=D(0),c=r.current,l=c&&{x:(c.scrollLeft+c.clientWidth/2)/c.scrollWidth,y:(c.scrollTop+c.clientHeight/2)/c.scrollHeight};v(()=>{let u=r.current;!u||!l||u.scrollTo(l.x*u.scrollWidth-u.clientWidth/2,l.y*u.scrollHeight-u.clientHeight/2)},[t]);function m({pointerType:u,buttons:p,movementX:h,movementY:w}){u==="mouse"&&p===1&&r.current?.scrollBy(-h,-w)}function f(u){let{clientX:p,isPrimary:h}=u;if(Mr(u))return;let w=s.current-p,y=(window.visualViewport?.scale??1)>1.01;h&&t===1&&!y&&Math.abs(w)>Is&&o(Math.sign(w))}return a`
        <div
            ref=${r}
            class=${W("stage",{zoomed:t>1})}
            style=${{"--zoom":String(t)}}
            role="group"
            aria-label=${i.photo}
            tabindex="0"
            onDblClick=${()=>e?.(t>1?1:2)}
            onPointerDown=${({clientX:u})=>s.current=u}
            onPointerMove=${m}
            onPointerUp=${f}
        >
            ${n}
        </div>
    `}var $e=new URLSearchParams(location.hash.slice(1));function Lr(){navigator.serviceWorker?.register("share-worker.js",{scope:"share"}).catch(console.warn)}function su(){matchMedia("(display-mode: standalone)").matches||$e.has("share")?Lr():addEventListener("appinstalled",Lr)}async function Pr(){let t=$e.get("invitation"),e=$e.get("group")??"",o=$e.has("share");$e=new URLSearchParams;let n=o||await globalThis.caches?.has("share").catch(()=>!1);try{t?(await import("./received-invitation-JFO6ALFV.js")).showReceivedInvitation({uri:t,group:e}):n&&await(await import("./received-share-F4H3DNIU.js")).showReceivedShare()}catch{U(i.unreachable)}}function Ir(t){return new Promise((e,o)=>{let n=()=>o(new at(""));L(i.captcha,r=>a`<${_s} picture=${t} onAnswer=${e} onGone=${n} close=${r} />`)})}function _s({picture:t,onAnswer:e,onGone:o,close:n}){let r=Ut(t);v(()=>o,[]);async function s({answer:c}){e(c.trim()),n()}return a`
        <${tt} action=${i.createAccount} onCancel=${n} onSubmit=${s}>
            <img src=${r} alt=${i.captcha} />
            <${vt} label=${i.captchaAnswer} name="answer" autocomplete="off" autocapitalize="none" autofocus />
        <//>
    `}var Gs={invalid:"wrongLogin","not-authorized":"wrongLogin","host-unknown":"wrongLogin","account-disabled":"accountDisabled","temporary-auth-failure":"loginLater","policy-violation":"loginLater"},Us={conflict:"nameTaken",invalid:"badUsername","jid-malformed":"badUsername","not-acceptable":"weakPassword"};async function Hs(t,e){let o=!1,n=r=>(o=!0,Ir(r));try{await nn({url:an,address:t,password:e,solveCaptcha:n})}catch(r){throw o&&ve(r)==="not-acceptable"?new at(i.captchaRefused):r}}function Rr(){let[t,e]=k(!1),o=$(or),n=V(ir,[]),{domain:r,registration:s,sign_in:c}=sn;async function l({name:m,username:f,password:u}){let p=f.includes("@")?f.trim():`${t?f.trim():ke(f)}@${r}`;t&&await Hs(p,u),await sr(p,u),m?.trim()&&await T(d().people.setProfile({name:m.trim()}))}return a`
        <main class="login">
            <div class="login-card">
                <img src="icon.svg" alt="" width="64" height="64" />
                <h1>${r??i.title}</h1>
                ${(o||n)&&a`<p class="note" role="status">${i.loginEnded}</p>`}
                ${c&&a`<a class="button primary" href=${c}>${i.signIn}</a>`}
                <${tt}
                    key=${t}
                    action=${t?i.createAccount:i.logIn}
                    errors=${t?Us:Gs}
                    onSubmit=${l}
                >
                    ${t&&a`<${ae} label=${i.yourName} autocomplete="name" required=${!1} />`}
                    <${vt}
                        label=${i.username}
                        name="username"
                        autocomplete="username"
                        autocapitalize="none"
                        defaultValue=${o}
                    />
                    <${Ws} isNew=${t} />
                    <${js} />
                <//>
                ${!t&&a`
                    <details class="login-help">
                        <summary class="link">${i.forgotLogin}</summary>
                        <p>${i.forgotLoginHint}</p>
                    </details>
                `}
                ${s&&a`
                    <button class="link" onClick=${()=>e(!t)}>${t?i.haveAccount:i.newHere}</button>
                `}
            </div>
            <small>${i.privacy}</small>
            <small><a href="classic">${i.classic}</a></small>
        </main>
    `}function Ws({isNew:t}){let[e,o]=k(!1);return a`
        <div class="password">
            <${vt}
                label=${i.password}
                name="password"
                type=${e?"text":"password"}
                autocomplete=${t?"new-password":"current-password"}
                autocapitalize="none"
                spellcheck=${!1}
            />
            <${O}
                icon=${e?"EyeOff":"Eye"}
                label=${i.showPassword}
                aria-pressed=${e}
                onClick=${()=>o(!e)}
            />
        </div>
    `}function js(){let t=({target:e})=>rr(e.checked);return a`
        <div class="trust">
            <input id="trust" type="checkbox" aria-describedby="trust-hint" defaultChecked=${nr()} onChange=${t} />
            <label for="trust">${i.trusted}</label>
            <small id="trust-hint">${i.trustedHint}</small>
        </div>
    `}var Vs="textarea, select, input:not([type=checkbox], [type=radio], [type=range])",Ks="video, .voice *";function zs({key:t,ctrlKey:e,altKey:o,metaKey:n},r){return n||e&&!o?t==="v":t===" "?!r:[...t].length===1||["Backspace","Dead","Process"].includes(t)}function Nr(t){let e=D(!0);I(window,"pointerdown",()=>e.current=!1),I(window,"keydown",o=>{if(!(o instanceof KeyboardEvent)||!(o.target instanceof Element)||((o.key==="Tab"||o.key.startsWith("Arrow"))&&(e.current=!0),o.target.matches(Vs)||document.querySelector("dialog[open]")))return;let n=e.current||o.target.matches(Ks);!o.defaultPrevented&&zs(o,n)&&t.current?.focus()})}function Dr({key:t,currentTarget:e,target:o}){if(t!=="Tab")return;let n=c=>c?.closest("[data-key]"),r=n(o)??n(e.querySelector('[data-key] [tabindex="0"]')),s=[...e.querySelectorAll("[data-key]")].filter(c=>c!==r);for(let c of s)c.setAttribute("inert","");setTimeout(()=>s.forEach(c=>c.removeAttribute("inert")))}var Je=G({});function Br(t,e){if(j(e)?.kind!=="photo")return;Je.set({...Je.get(),[t]:e});let o=d().unsent.subscribe(n=>{n.length>0||(Je.set({}),o())})}var Fr=t=>$(Je)[t];function _r({photo:t,children:e}){return a`
        <div class="frame" style=${Zt(t)}>
            <img src=${Ut(t.blob)} alt=${t.name} />
            ${e}
        </div>
    `}function Ze({message:t,caption:e,reply:o,title:n}){let r=o?.replyTo;$(d().people.blocked);let s=t&&mt(t).find(Re),c=t&&{...t,text:e||t.text},l=r?.isRetracted?i.deleted:r?.text||"…";return a`
        <span class="row-text">
            <bdi class="name">${n||(t?F(t).name:o&&Gn(o)||i.earlierMessage)}</bdi>
            <span class="detail">${c?a`<${ne} message=${c} />`:l}</span>
        </span>
        ${s&&a`<${jn} loading="lazy" link=${s.url} alt="" />`}
    `}function Gr(t){v(()=>()=>t.setTyping(!1),[]);function e(o){t.setDraft(o).catch(console.warn),t.setTyping(o!=="")}return[$(t.draft),e]}var Do=[1,1.5,2],eo=G(1),ht=G(void 0),Et={current:null};function Ur(t){let e=Et.current;return e&&ht.get()?.track.url!==t.url&&(e.src=t.url,ht.set({track:t,paused:!0,seconds:0})),e}function Bo(t){let e=Ur(t);e?.paused?e.play().catch(console.warn):e?.pause()}function Hr(t,e){let o=Ur(t);o&&(o.currentTime=e),to()}function Bt(){ht.set(void 0),Et.current?.removeAttribute("src"),Et.current?.load()}function to(){let[t,e]=[Et.current,ht.get()?.track];t&&e&&ht.set({track:e,paused:t.paused,seconds:t.currentTime})}function Wr(){let t=$(ht)?.track.origin,e=$(eo);return Yt(t?.file.url),v(()=>Bt,[]),v(()=>{Et.current&&(Et.current.playbackRate=Et.current.defaultPlaybackRate=e)},[e]),v(()=>t?.timeline.subscribe(({messages:n})=>{n.find(({key:r})=>r===t.message.key)?.retracted&&Bt()}),[t]),a`<audio ref=${Et} class="player" ...${{onPlay:to,onPause:to,onTimeUpdate:to,onEnded:Bt,onError:Bt}}></audio>`}function oo(){let{track:t,paused:e,seconds:o=0}=$(ht)??{},{address:n}=$(z);if(!t?.origin||t.origin.message.conversation===n)return null;let{message:r,file:s}=t.origin;return a`
        <div class="playback" role="group" aria-label=${i.nowPlaying}>
            <${O} icon=${e?"Play":"Pause"} label=${e?i.play:i.pause} onClick=${()=>Bo(t)} />
            <button class="row-text" onClick=${()=>R(r.conversation)}>
                <bdi class="name">${F(r).name}</bdi>
                <span class="detail">${pe(s)} · ${Ot(o)}</span>
            </button>
            <${O} icon="X" label=${i.stopPlaying} onClick=${Bt} />
        </div>
    `}function no({onError:t,...e}){let[o,n]=k(0),r=$(ht),{paused:s=!0,seconds:c=0}=r?.track.url===e.url?r:{},l=$(eo),m=`${l.toLocaleString(Mt)}×`,f=()=>eo.set(Do[Do.indexOf(l)+1]??1);v(()=>()=>{!e.origin&&ht.get()?.track.url===e.url&&Bt()},[e.url]);let u=({target:h})=>n(Number.isFinite(h.duration)?h.duration:0),p=({target:h})=>Hr(e,h.valueAsNumber);return a`
        <div class="voice" role="group" aria-label=${i.voice}>
            <audio src=${e.url} preload="metadata" onDurationChange=${u} onError=${t}></audio>
            <${O}
                icon=${s?"Play":"Pause"}
                label=${s?i.play:i.pause}
                look="primary"
                onClick=${()=>Bo(e)}
            />
            <input type="range" aria-label=${i.position} max=${Math.max(o,c)} step="any" value=${c} onInput=${p} />
            <small>${Ot(c||o)}</small>
            <button class="chip" aria-label="${i.speed} ${m}" title=${i.speed} onClick=${f}>
                ${m}
            </button>
        </div>
    `}var qs=2;function jr({address:t}){let[e,o]=k(!1);function n(r,s){if(o(!1),!s?.files.length)return;r.preventDefault();let l=[...s.items].map(m=>m.webkitGetAsEntry()).flatMap(m=>m?.isDirectory?m.name:[]);qe(t,[...s.files],l)}return I(window,"paste",r=>{let{clipboardData:s}=r;s?.getData("text/html")&&s.getData("text/plain")||n(r,s)}),I(window,"drop",r=>n(r,r.dataTransfer)),I(window,"dragleave",r=>r.relatedTarget||o(!1)),I(window,"dragover",r=>{r.dataTransfer?.types.includes("Files")&&(r.preventDefault(),o(!0))}),e&&a`<div class="drop-target"><${K} icon="Paperclip" text=${i.dropHere} /></div>`}function Xs({file:t}){let e=Ut(t.blob),o=j(t);return o?.kind==="photo"?a`<img src=${e} alt=${t.name} />`:o?.kind==="voice"?a`<${no} url=${e} />`:a`
        <${P} name=${o?.icon??"FileText"} />
        <small class="name">${t.name}</small>
    `}function Qs({files:t}){let e=t.flatMap(({name:r,warning:s})=>s?S(i[s],{name:r}):[]),o=e.length,n=o>qs?S(i.locationsKept,{count:o}):e.join(" ");return n&&a`<div class="note warning" role="alert"><p>${n}</p></div>`}function Vr({address:t}){let{files:e,preparations:o,wantsOriginals:n,refusals:r}=$(yt(t)),s=c=>$t(t,()=>c);return a`
        ${r.length>0&&a`
            <div class="note warning" role="alert">
                <p>${r.join(" ")}</p>
                <${O} icon="X" label=${i.close} onClick=${()=>s({refusals:[]})} />
            </div>
        `}
        <${Qs} files=${e} />
        ${e.length+o>0&&a`
            <div class="tray">
                <ul aria-label=${i.attachments}>
                    ${e.map(c=>a`
                        <li key=${c} class=${j(c)?.kind==="voice"?"recorded":""}>
                            <${Xs} file=${c} />
                            <${O}
                                icon="X"
                                label=${i.remove}
                                onClick=${()=>s({files:e.filter(l=>l!==c)})}
                            />
                        </li>
                    `)}
                    ${o>0&&a`<li><${Y} /></li>`}
                </ul>
                ${e.some(({original:c})=>c)&&a`
                    <label class="choice">
                        <input
                            type="checkbox"
                            checked=${n}
                            onChange=${()=>s({wantsOriginals:!n})}
                        />
                        <span class="row-text">${i.sendOriginals}<small>${i.originalsHint}</small></span>
                    </label>
                `}
            </div>
        `}
    `}var Ys=6;function Fo(t,e){let o=[...H(e).get()].sort((s,c)=>X(c).length-X(s).length),n=[],r=0;for(let{index:s}of t.matchAll(/\B@/g)){let c=t.slice(s+1),l=u=>c.startsWith(u)&&!/\w/.test(c.charAt(u.length)),m=o.find(u=>l(X(u)));if(!m||s<r)continue;r=s+1+X(m).length;let f=N(e).isPublic&&m.nickname?void 0:m.address;n.push({address:f,nickname:m.nickname,start:s,end:r})}return n}function Kr(t,e,o){let[n,r]=k(0),[s,c]=k(!1),l=e.match(/\B@[^\s@]*$/)?.[0]??"";v(()=>{r(0),c(!1)},[l]);let f=(l&&!s?H(t).get():[]).filter(h=>!lt(h)&&xt(X(h),l.slice(1))).slice(0,Ys);if(f.length===0)return;let u=h=>o(`@${X(h)} `,l.length),p=()=>u(f[n]??f[0]);return{attributes:{"aria-controls":"mentions","aria-activedescendant":`mention-${n}`},keys:{ArrowDown:()=>r((n+1)%f.length),ArrowUp:()=>r((n+f.length-1)%f.length),Enter:p,Tab:p,Escape:()=>c(!0)},list:a`
            <div id="mentions" class="mentions" role="listbox" aria-label=${i.members}>
                ${f.map((h,w)=>a`
                    <div
                        id="mention-${w}"
                        class="row"
                        role="option"
                        aria-selected=${w===n}
                        onClick=${()=>u(h)}
                    >
                        <${et} address=${h.address} name=${X(h)} detail="" />
                    </div>
                `)}
            </div>
        `}}var zr="audio/mp4;codecs=mp4a.40.2";async function Js(t){let o=(await new OfflineAudioContext(1,1,16e3).decodeAudioData(await t.arrayBuffer())).getChannelData(0),n=new Uint8Array(44+o.length*2),r=new DataView(n.buffer),s=(m,f)=>m+(f<<16),c=["fmt ",16,s(1,1),16e3,16e3*2,s(2,16)];return["RIFF",n.length-8,"WAVE",...c,"data",o.length*2].forEach((m,f)=>{typeof m=="string"?n.set(new TextEncoder().encode(m),f*4):r.setUint32(f*4,m,!0)}),o.forEach((m,f)=>{r.setInt16(44+f*2,Math.max(-1,Math.min(1,m))*32767,!0)}),new Blob([n],{type:"audio/wav"})}async function Zs(t,e){if(e)return{name:"voice-message.m4a",blob:t.slice(0,t.size,"audio/mp4")};try{return{name:"voice-message.wav",blob:await Js(t)}}catch{return{name:`voice-message.${t.type.includes("ogg")?"ogg":t.type.includes("mp4")?"m4a":"weba"}`,blob:t}}}async function qr(){let t=MediaRecorder.isTypeSupported(zr),e=await navigator.mediaDevices.getUserMedia({audio:!0}),o=()=>e.getTracks().forEach(m=>m.stop()),n;try{n=new MediaRecorder(e,t?{mimeType:zr}:{}),n.start()}catch(m){throw o(),m}let r=[];n.ondataavailable=({data:m})=>r.push(m);let s=new Promise(m=>n.onstop=m);function c(){n.state!=="inactive"&&n.stop(),o()}async function l(){c(),await s;let m=new Blob(r,{type:r[0]?.type});return m.size>0?Zs(m,t):void 0}return{stop:c,finish:l}}var ta=900;function Xr({address:t,onSend:e,onClose:o}){let n=V(qr,[]),{value:r,error:s}=Q(()=>n,[]),[c,l]=k(0),m=D(null),f=D("keep");async function u({stop:w,finish:y}){if(f.current==="discard")return w();$t(t,({preparations:g})=>({preparations:g+1}));let x=await y();$t(t,({preparations:g})=>({preparations:g-1})),x&&de(t,x),x&&f.current==="send"&&e()}let p=w=>()=>{f.current=w,o()};v(()=>()=>{n.then(u,console.warn)},[]),v(()=>{s&&U(i.noMicrophone),(s||c>=ta)&&o()},[s,c]),v(()=>{if(!r)return;m.current?.querySelectorAll("button")[2].focus();let w=Date.now(),y=setInterval(()=>l(Math.round((Date.now()-w)/1e3)),1e3);return()=>clearInterval(y)},[r]);let h=!r;return a`
        <div ref=${m} class="composer-row">
            <div class="composer-box">
                <${O} icon="Trash2" label=${i.discard} onClick=${p("discard")} />
                <p class="recording" role="timer">
                    ${r?`${i.recording} ${Ot(c)}`:i.loading}
                </p>
                <${O} icon="Square" label=${i.stopRecording} disabled=${h} onClick=${p("keep")} />
            </div>
            <${O}
                icon="SendHorizontal"
                label=${i.send}
                look="primary"
                disabled=${h}
                onClick=${p("send")}
            />
        </div>
    `}function Qr({address:t,text:e,placeholder:o,field:n,keys:r,onChange:s}){let c=Kr(t,e.slice(0,n.current?.selectionStart),m),l=Z();function m(p,h=0){let w=n.current;w&&(w.setRangeText(p,w.selectionStart-h,w.selectionEnd,"end"),w.focus(),s(w.value))}function f(p){let w=(c?.keys??r)[p.key];!w||p.shiftKey||ln(p)||(p.preventDefault(),w())}let u=p=>Ne(p,h=>m(h),n.current);return a`
        ${c?.list}
        <${O} icon="Smile" label=${i.emoji} onClick=${u} />
        <div class="growing" data-text=${e}>
            <textarea
                ref=${n}
                rows="1"
                dir="auto"
                autocomplete="off"
                aria-label=${i.message}
                placeholder=${o}
                value=${e}
                onInput=${()=>s(n.current?.value??"")}
                onKeyDown=${f}
                onKeyUp=${c&&l}
                onClick=${l}
                ...${c?.attributes}
            ></textarea>
        </div>
    `}function ea(t){let{groups:e}=d();N(t).isGroup&&e.invitations.get().some(({group:n})=>n===t)&&e.join(t).catch(console.warn)}function oa({address:t,timeline:e,onShowNewest:o}){let n=d().conversation(t),r=Nt(t),s=$(r),[c,l]=Gr(n),m=s?.kind==="edit",f=s?.text??c,u=m?g=>r.set({...s,text:g}):l,p=f.trim();async function h(g){let{attachment:b}=g,C=n.send(g,{...Co,keepsMetadata:!0}).then(E=>b&&Br(E,b));await T(C)||(g.text&&l(g.text),b&&de(t,b))}function w(){let g=Or(t).map(b=>({attachment:b}));p&&g.push({...g.pop(),text:p,mentions:Fo(p,t)}),g.length!==0&&(g[0].replyTo=s?.message,f&&l(""),r.set(void 0),o(),g.forEach(h),ea(t))}async function y(g){if(!p&&!g.file)return;let b=Fo(p,t),C=()=>n.edit(g,p,b.length>0?{mentions:b}:{});(p===g.text||await T(C()))&&r.set(void 0)}async function x(){let{files:g,preparations:b}=yt(t).get();if(b>0||!(p||m||g.length>0))return;let C=Qn(t,e.get().messages);C&&!await C||await(m?y(s.message):w())}return{intent:s,isEdit:m,text:f,setText:u,submit:x}}function Yr(t){let{address:e,timeline:o}=t,{intent:n,isEdit:r,text:s,setText:c,submit:l}=oa(t),{files:m,preparations:f}=$(yt(e)),{messages:u}=$(o),[p,h]=k(!1),w=D(null),y=D(l);y.current=l,Nr(w);let x=()=>Nt(e).set(void 0);zt(!!n,x,{ignoresBack:!0}),zt(p,()=>h(!1),{ignoresBack:!0});let g=n&&(u.find(({key:ft})=>ft===n.message.key)??n.message);v(()=>{g?.retracted&&x()},[g]),v(()=>{(n||!Lt())&&w.current?.focus()},[n?.kind,n?.message,m,p]);function b(){let ft=u.filter(Ao).at(-1);ft&&Be(ft)}let C=ft=>qe(e,ft),E=!s.trim()&&m.length===0&&f===0&&!r,B={Enter:!Lt()&&l,ArrowUp:E&&!n&&b};Xn();let _=m.length>0?i.caption:i[ee(e)?"encrypted":"message"],q=a`
        <div class="composer-row">
            <div class="composer-box">
                <${Qr} onChange=${c} ...${{address:e,text:s,placeholder:_,field:w,keys:B}} />
                <${En} address=${e} />
                ${!r&&a`<${un} icon="Paperclip" label=${i.attach} multiple onFiles=${C} />`}
            </div>
            ${E?a`<${O} icon="Mic" label=${i.record} look="primary" onClick=${()=>h(!0)} />`:a`<${na} isEdit=${r} disabled=${f>0} onClick=${l} />`}
        </div>
    `,wt={address:e,onSend:()=>y.current(),onClose:()=>h(!1)};return a`
        <div class="composer">
            <${An} address=${e} messages=${u} />
            ${n&&a`<${ra} kind=${n.kind} message=${g} messages=${u} onCancel=${x} />`}
            <${Vr} address=${e} />
            ${p?a`<${Xr} ...${wt} />`:q}
        </div>
        <${jr} address=${e} />
    `}function na({isEdit:t,...e}){return a`
        <${O}
            icon=${t?"Check":"SendHorizontal"}
            label=${t?i.save:i.send}
            look="primary"
            onMouseDown=${o=>o.preventDefault()}
            ...${e}
        />
    `}function ra({kind:t,message:e,messages:o,onCancel:n}){let r={message:e,caption:Jt(e,o)?.text,title:t==="edit"&&i.editMessage};return a`
        <div class="intent">
            <${P} name=${t==="edit"?"Pencil":"Reply"} label=${i[t]} />
            <div class="quote"><${Ze} ...${r} /></div>
            <${O} icon="X" label=${i.cancel} onClick=${n} />
        </div>
    `}function _o(t){import("./gallery-X7QCVKX7.js").then(({showGallery:e})=>e(t),()=>U(i.unreachable))}function ro({address:t}){return a`<${A} icon="Image" label=${i.gallery} onClick=${()=>_o(t)} />`}var At=G(!1);async function Jr(){At.set(await d().people.mayInvite())}function Ft(t){import("./new-invitation-MWACNVI4.js").then(({showNewInvitation:e})=>e(t),()=>U(i.unreachable))}function Zr({group:t,isPublic:e}){let[o,n]=e?[i.makePrivate,i.makePrivateHint]:[i.makePublic,i.makePublicHint];return a`<${A} icon=${e?"Lock":"Users"} label=${o} onClick=${()=>J(o,n,()=>d().groups.setPublic(t,!e))} />`}function ti({group:t,isChannel:e}){let[o,n]=e?[i.endChannel,i.endChannelHint]:[i.makeChannel,i.makeChannelHint];async function r(){await d().groups.setChannel(t,!e),await ct(t)}return a`<${A} icon=${e?"Mic":"MicOff"} label=${o} onClick=${()=>J(o,n,r)} />`}function ei({group:t}){let[e,o]=k(0),{value:n}=Q(()=>d().groups.isHistoryHidden(t),[t,e]);if(n===void 0)return null;let[r,s]=n?[i.showHistory,i.showHistoryHint]:[i.hideHistory,i.hideHistoryHint];async function c(){await d().groups.setHistoryHidden(t,!n),o(e+1)}return a`<${A} icon=${n?"Eye":"EyeOff"} label=${r} onClick=${()=>J(r,s,c)} />`}var ia={invalid:"noSuchGroup","item-not-found":"noSuchGroup",conflict:"nameTaken","not-authorized":"needsPassword"},he=()=>L(i.newGroup,()=>a`<${sa} />`,"tall"),oi=()=>L(i.joinGroup,()=>a`<${ri} />`);function io(t){let{isGroup:e,left:o}=N(t);e&&!o?R(t):L(i.joinGroup,()=>a`<${ri} group=${t} />`)}function ni(t){L(i.addMembers,e=>a`<${aa} group=${t} close=${e} />`,"tall")}function sa(){let[t,e]=k([]);async function o({name:n}){let r=t.map(({address:s})=>s);await ce(await d().groups.create({name:n.trim(),members:r}))}return a`
        <${tt} action=${i.createGroup} onSubmit=${o}>
            <${ae} label=${i.groupName} />
            <${ue} offersTeams selected=${t} onChange=${e} />
        <//>
    `}function ri({group:t}){let[e,o]=k(!1);async function n({address:r,nickname:s,password:c}){try{await d().groups.join(bt(r),{nickname:s.trim(),password:c})}catch(l){throw ve(l)==="not-authorized"&&o(!0),l}await ce(bt(r))}return a`
        <${tt} action=${i.join} errors=${ia} onSubmit=${n}>
            <${vt}
                label=${i.groupAddress}
                name="address"
                defaultValue=${t}
                inputmode="email"
                autocapitalize="none"
                autocomplete="off"
                autofocus
            />
            <${ae} label=${i.nameInGroup} name="nickname" defaultValue=${M(d().address)} />
            ${e&&a`<${vt} label=${i.password} name="password" type="password" autocomplete="off" />`}
        <//>
    `}function aa({group:t,close:e}){let[o,n]=k([]),r=$(H(t)).map(({address:m})=>m),s=$(le(t)).messages.flatMap(({event:m})=>m?.address??[]),c=nt(t)?[...new Set(s)].map(m=>({address:m})):[];async function l(){await Promise.all(o.map(({address:m})=>d().groups.invite(t,m))),await ct(t),e(),o.length>0&&U(i.invited)}return a`
        <${tt} action=${i.add} onSubmit=${l}>
            <${ue} offersTeams selected=${o} onChange=${n} suggested=${c} excluded=${r} />
        <//>
    `}var Go=t=>z.get().address===t&&qt();function so(t){L(i.leaveGroup,e=>a`<${ca} summary=${t} close=${e} />`)}function ii({address:t,name:e}){J(i.deleteGroup,S(i.deleteGroupHint,{name:M(t,e)}),async()=>{await d().groups.delete(t),Go(t)})}function ca({summary:t,close:e}){let{address:o,name:n,isPublic:r}=t;Q(()=>ct(o),[]);let s=$(dt(o))?.isLastOwner,c=$(H(o)).filter(f=>!lt(f)),l=c.filter(({assignableRoles:f})=>s&&f.includes("owner"));l.sort((f,u)=>Number(Xt(u))-Number(Xt(f)));async function m({successor:f}){f&&await d().groups.setRole(o,f,"owner"),await d().groups.leave(o),e(),Go(o)}if(s&&c.length===0&&!r){let f=()=>d().groups.delete(o).then(e).then(()=>Go(o));return a`
            <${tt} action=${i.deleteGroup} isDanger onCancel=${e} onSubmit=${f}>
                <p>${i.onlyMember} ${S(i.deleteGroupHint,{name:M(o,n)})}</p>
            <//>
        `}return a`
        <${tt} action=${i.leaveGroup} isDanger onCancel=${e} onSubmit=${m}>
            <p>${S(i.leaveHint,{name:M(o,n)})} ${!r&&i.leavePrivateHint}</p>
            ${l.length>0&&a`
                <label class="field">
                    ${i.nextOwner}
                    <select name="successor">
                        ${l.map(f=>a`<option value=${f.address}>${X(f)}</option>`)}
                    </select>
                </label>
            `}
        <//>
    `}var si=t=>L(i.groupInfo,()=>a`<${fa} group=${t} />`,"drawer");function la(t,e){let{groups:o}=d(),{address:n="",nickname:r="",isMuted:s,assignableRoles:c,mayBeMuted:l}=e,m=X(e),f=()=>ct(t),u=w=>c.includes(w),p=w=>()=>o.setRole(t,n,w).then(f),h=N(t).isPublic?"banned":"none";return[{icon:"MessageCircle",label:i.sendMessage,run:()=>R(n||`${t}/${r}`)},u("admin")&&{icon:"Shield",label:i.makeAdmin,run:p("admin")},u("member")&&Xt(e)&&{icon:"Shield",label:i.dismissAdmin,run:p("member")},u("owner")&&{icon:"Crown",label:i.makeOwner,run:()=>J(i.makeOwner,S(i.makeOwnerHint,{name:m}),p("owner"))},l&&{icon:s?"Mic":"MicOff",label:s?i.allowWriting:i.muteMember,run:()=>o.setMuted(t,e,!s).then(f)},u(h)&&{icon:"UserMinus",label:i.removeMember,isDanger:!0,run:()=>J(i.removeMember,S(i.removeMemberHint,{name:m}),p(h))}]}function ma({group:t,member:e}){let o=X(e),n=S(i.optionsFor,{name:o}),r=s=>it(s,n,la(t,e));return a`
        <li class="row">
            <${et} address=${e.address} name=${o} detail=${lt(e)?i.you:e.address} />
            ${e.isMuted&&a`<${P} name="MicOff" label=${i.muted} />`}
            ${Xt(e)&&a`<span class="chip">${e.role==="owner"?i.owner:i.admin}</span>`}
            ${!lt(e)&&a`<${st} label=${n} onClick=${r} />`}
        </li>
    `}function Uo({group:t}){let e=$(dt(t))?.mayInvite,o=$(At)?a`<${A} icon="Link" label=${i.inviteByLink} onClick=${()=>Ft(t)} />`:a`<small class="search-note">${i.noLinks}</small>`;return a`
        ${e&&a`<${A} icon="UserPlus" label=${i.addMembers} onClick=${()=>ni(t)} />`}
        ${e&&nt(t)&&o}
    `}function ua({group:t}){let e=$(H(t)),o=!$(dt(t))?.isForEverybody&&e.length>0,{error:n,isLoading:r}=Q(()=>ct(t),[t]);return a`
        <div class="section">
            <h3>${i.members}${o&&` (${e.length})`}</h3>
            <${Uo} group=${t} />
            ${n&&a`<p class="problem" role="alert">${jt(n)}</p>`}
            ${r&&e.length===0&&a`<${Y} />`}
            <ul aria-label=${i.members}>
                ${e.map(s=>a`<${ma} key=${s.address??s.nickname} group=${t} member=${s} />`)}
            </ul>
        </div>
    `}function fa({group:t}){$(d().conversations);let e=N(t),o=$(dt(t)),n=o?.mayEdit&&!e.left,r=n&&!o?.isForEverybody,s=e.isPublic?i.publicGroup:i.privateGroup,c=()=>ii(e);async function l(m){await d().groups.setProfile(t,m),await bn(t)}return a`
        <${Me} address=${t} name=${e.name} isGroup onName=${n&&l} onPicture=${n&&l} />
        ${!e.left&&a`
            ${!nt(t)&&a`<small class="search-note">${i.remoteGroup} ${e.isPublic?i.remotePublic:i.remotePrivate}</small>`}
            <div class="section"><${ro} address=${t} /></div>
            <${ua} group=${t} />
            <div class="section">
                <h3>${o?.isForEverybody?i.channelForEverybody:s}</h3>
                ${r&&a`<${Zr} group=${t} isPublic=${e.isPublic} />`}
                ${r&&nt(t)&&a`<${ti} group=${t} isChannel=${o?.isChannel} />`}
                ${r&&!e.isPublic&&nt(t)&&a`<${ei} group=${t} />`}
                <${A} icon="Copy" label=${i.copyAddress} onClick=${()=>Vt(t)} />
                <${A} icon="LogOut" label=${i.leaveGroup} isDanger onClick=${()=>so(e)} />
                ${o?.mayDelete&&a`
                    <${A} icon="Trash2" label=${i.deleteGroup} isDanger onClick=${c} />
                `}
            </div>
        `}
    `}var pa=36e5,da=[{count:1,unit:"hour",hours:1},{count:8,unit:"hour",hours:8},{count:1,unit:"week",hours:168}],ai=t=>t?S(i.mutedUntil,{time:Hn(t)}):i.muted,ao=({summary:t})=>t.muted&&a`<${P} name="BellOff" label=${ai(t.mutedUntil)} />`;function $a(t){L(i.mute,e=>{function o(r){let s=r&&Date.now()+r*pa;e(),T(d().conversation(t).setFlags({muted:!0,mutedUntil:s}),ai(s))}let n=da.map(({count:r,unit:s,hours:c})=>{let l=r.toLocaleString(Mt,{style:"unit",unit:s,unitDisplay:"long"});return a`<${A} icon="Clock" label=${l} onClick=${()=>o(c)} />`});return a`
            <p>${i.muteHint}</p>
            <div class="choices">
                ${n}
                <${A} icon="BellOff" label=${i.muteAlways} onClick=${()=>o()} />
            </div>
        `})}function ci({address:t,muted:e,mentionsOnly:o,isGroup:n,left:r}){let s=d().conversation(t);async function c(){await s.setFlags({mentionsOnly:!o}),o?U(i.allMessagesHint):U(ee(t)?i.mentionsEncrypted:i.mentionsOnlyHint)}return[e?{icon:"Bell",label:i.unmute,run:()=>s.setFlags({muted:!1})}:{icon:"BellOff",label:i.mute,run:()=>$a(t)},n&&!r&&!e&&{icon:o?"Bell":"AtSign",label:o?i.allMessages:i.mentionsOnly,run:c}]}function co(t){let{address:e,name:o,pinned:n,archived:r,markedUnread:s,unread:c,latest:l,isGroup:m,left:f}=t,u=d().conversation(e),p=()=>z.get().address===e&&qt();async function h(){l&&u.markRead(l,{includesUnreadable:!0}),s&&await u.setFlags({markedUnread:!1})}function w(){return p(),u.setFlags({markedUnread:!0})}function y(){let b=S(i.deleteChatHint,{name:M(e,o)}),E=!m&&be([d().address])?`${b} ${i.keptForAdmins}`:b;J(i.deleteChat,E,()=>u.delete().then(p))}let x=c>0||s?{icon:"CheckCheck",label:i.markRead,run:h}:{icon:"MessageSquareDot",label:i.markUnread,run:w},g=!!l||m;return[g&&{icon:n?"PinOff":"Pin",label:n?i.unpin:i.pin,run:()=>u.setFlags({pinned:!n})},...ci(t),g&&{icon:r?"ArchiveRestore":"Archive",label:r?i.unarchive:i.archive,run:()=>u.setFlags({archived:!r}).then(()=>r||p())},g&&x,m&&!f&&{icon:"LogOut",label:i.leaveGroup,isDanger:!0,run:()=>so(t)},g&&{icon:"Trash2",label:i.deleteChat,isDanger:!0,run:y}]}var ha=20;function ge({chats:t,label:e=i.chats,onOpen:o}){let{address:n}=$(z),[r,s]=k(ha);Gt(()=>s(1/0),[]);let c=t.slice(0,r);return a`
        <ul aria-label=${e} onClick=${o}>
            ${c.map(l=>a`<${ga} key=${l.address} summary=${l} isOpen=${l.address===n} />`)}
        </ul>
    `}function ga({summary:t,isOpen:e}){let{address:o,isGroup:n,latest:r,muted:s,pinned:c,unread:l,markedUnread:m}=t,f=s||t.mentionsOnly,u=pt(o,t.name),p=S(i.optionsFor,{name:u}),h=y=>it(y,p,co(t));return V(()=>a`
        <li class=${W("chat-row",{unread:l||m,muted:f})}>
            <button class="row" aria-current=${e} onClick=${()=>R(o)} ...${Se(h)}>
                <${rt} address=${o} name=${u} isGroup=${n} />
                <span class="row-text">
                    <span class="line">
                        <bdi class="name">${u}</bdi>
                        ${r&&a`<time>${Ie(r.time)}</time>`}
                    </span>
                    <span class="line">
                        <span class="detail"><${ba} summary=${t} isOpen=${e} /></span>
                        <${ao} summary=${t} />
                        ${c&&a`<${P} name="Pin" label=${i.pinned} />`}
                        ${t.mentioned&&a`<${wa} />`}
                        ${(l>0||m)&&a`<${Ho} count=${m?0:l} />`}
                    </span>
                </span>
            </button>
            <${st} icon="ChevronDown" label=${p} onClick=${h} />
        </li>
    `,[t,e,u,It(Date.now())])}function Ho({count:t}){let e=t>99?"99+":t||"";return a`<span class="badge" role="img" aria-label=${S(i.unreadCount,{count:e}).trim()}>${e}</span>`}function wa(){return a`<span class="badge mentioned"><${P} name="AtSign" label=${i.mentioned} /></span>`}function ba({summary:t,isOpen:e}){let{address:o,latest:n,isGroup:r,left:s,reaction:c}=t,l=d().conversation(o),m=$(l.typing),[f]=$(yt(o)).files,u=$(l.draft)||f&&(j(f)?.kind==="voice"?i.voice:f.name);return $(H(o)),s?i.notMember:m.length>0?a`<em>${Ue(m,{address:o,isGroup:r})}</em>`:u&&!e?a`
            <em>${i.draft}</em>
            ${` ${u}`}
        `:n?c&&!t.unread?He(t):a`
        ${n.isOwn&&n.state!=="sent"&&a`<${Ge} state=${n.state} />`}
        ${(r||n.isOwn)&&a`
            <bdi>${F(n).name}</bdi>
            ${": "}
        `}
        <${ne} message=${n} />
    `:i.noMessages}var li=18;function mi(t){let e=[...t];return e.length<=li?t:`…${e.slice(-li).join("").replace(/^\S*\s(?=\S)/,"")}`}function ui(t,e){let o=wo(e).match(/[\p{L}\p{M}\p{N}]+/u)?.[0];if(!o)return;let n="",r=[];for(let{0:m,index:f}of t.matchAll(/./gsu))for(n+=wo(m);r.length<n.length;)r.push(f);let s=[...n.matchAll(new RegExp(o,"g"))].map(({index:m})=>m),c=s.find(m=>!/[\p{L}\p{N}]/u.test(n[m-1]??""))??s[0];if(c===void 0)return;let l=r[c+o.length-1];return{start:r[c],end:r.find(m=>m>l)??t.length}}var Wo=new Map;ot.subscribe(()=>Wo.clear());function fi(t,e){let o=()=>({conversation:e,onDevice:e?Mn(e):!1}),n=async()=>t?d().searchInPages(t,o()):void 0,[r,s]=k(0);v(()=>d().onRetraction(()=>s(m=>m+1)),[]);let{value:c,...l}=Q(n,[t,r],xo);return{first:c,...l}}var pi=({address:t,isGroup:e})=>e&&!nt(t);function di({query:t,onOpen:e}){let o=$(d().conversations)??[],{found:n,isLoading:r}=me(t),s=fi(t),c=o.filter(({address:m,name:f})=>m===t||xt(M(m,f),t)),l=n.filter(m=>!c.some(({address:f})=>f===m.address));return a`
        ${c.length>0&&a`
            <h3>${i.chats}</h3>
            <${ge} chats=${c} onOpen=${e} />
        `}
        <${oe} people=${l} onOpen=${e} />
        <${hi} query=${t} ...${s} hasOthers=${r||c.length+l.length>0} />
        <${bo} />
        ${o.some(pi)&&a`<small class="search-note">${i.remoteNotSearched}</small>`}
    `}var $i=t=>L(i.searchChat,()=>a`<${ya} address=${t} />`,"drawer");function ya({address:t}){let[e,o]=k(Wo.get(t)??""),n=fi(e.trim(),t);return v(()=>{Wo.set(t,e)},[e]),a`
        <${kt} label=${i.search} value=${e} onChange=${o} autofocus />
        <div class="picker">
            ${pi(N(t))?a`<small class="search-note">${i.remoteGroup} ${i.searchedHere}</small>`:a`<${bo} address=${t} />`}
            ${e.trim()&&a`<${hi} query=${e.trim()} ...${n} isOneChat />`}
        </div>
    `}function hi({query:t,first:e,isLoading:o,error:n,hasOthers:r,isOneChat:s}){return o?a`<${Y} />`:n?a`<${K} icon="CircleAlert" text=${jt(n)} />`:e&&a`<${va} key=${e} ...${{query:t,first:e,hasOthers:r,isOneChat:s}} />`}function va({query:t,first:e,hasOthers:o,isOneChat:n}){let[{messages:r,loadOlder:s},c]=k(e),[l,m]=k(!1);async function f(){l||!s||(m(!0),await T(s().then(c)),m(!1))}let u=s?i.nothingFoundYet:i.nothingFound;return a`
        ${r.length>0?a`
            <h3>${i.messages}</h3>
            <ul aria-label=${i.messages}>
                ${r.map(p=>a`<${xa} ...${{message:p,query:t,isOneChat:n}} />`)}
            </ul>
        `:!o&&a`<${K} icon="Search" text=${u} />`}
        ${s&&a`
            <div class="search-older">
                <button class="button" aria-disabled=${l} onClick=${f}>
                    ${l&&a`<span class="spinner"></span>`}${i.searchOlder}
                </button>
            </div>
        `}
    `}function ka(t,e){let o=Dt(t).text;for(let n of[o,t.file?.name??""]){let r=ui(n,e);if(r)return a`
            ${mi(n.slice(0,r.start))}
            <mark>${n.slice(r.start,r.end)}</mark>
            ${n.slice(r.end)}
        `}return o}function xa({message:t,query:e,isOneChat:o}){let{address:n,isGroup:r,name:s}=N(t.conversation),c=pt(n,s),l=F(t),m=o?l:{address:n,name:c,isGroup:r},f=V(()=>ka(t,e),[t,e]);return a`
        <li>
            <button class="row" onClick=${()=>R(n,{...t})}>
                <${rt} ...${m} size="medium" />
                <span class="row-text">
                    <span class="line">
                        <bdi class="name">${m.name}</bdi>
                        <time>${Ie(t.time)}</time>
                    </span>
                    <span class="detail">
                        ${!o&&(r||t.isOwn)&&`${l.name}: `} ${f}
                    </span>
                </span>
            </button>
        </li>
    `}var gi=t=>L(i.contactInfo,()=>a`<${Sa} address=${t} />`,"drawer");function jo(t){J(i.block,S(i.blockHint,{name:M(t)}),()=>d().people.block(t))}function Sa({address:t}){let{people:e}=d(),o=$(e.contacts).find(l=>l.address===t),n=$(e.blocked).includes(t),r=({name:l})=>e.add(t,l),s=()=>T(e.add(t),i.requestSent),c=()=>J(i.removeContact,i.removeContactHint,()=>e.remove(t));return a`
        <${Me} address=${t} name=${o?.name} onName=${o&&r} />
        <div class="section">
            <${ro} address=${t} />
            <${A} icon="Copy" label=${i.copyAddress} onClick=${()=>Vt(t)} />
            ${o?a`<${A} icon="UserMinus" label=${i.removeContact} onClick=${c} />`:a`<${A} icon="UserPlus" label=${i.addContact} onClick=${s} />`}
            ${n?a`<${A} icon="Ban" label=${i.unblock} onClick=${()=>T(Ae(t))} />`:a`<${A} icon="Ban" label=${i.block} isDanger onClick=${()=>jo(t)} />`}
        </div>
    `}var wi=12;function Ca({address:t,isGroup:e,left:o}){let n=$(d().conversation(t).typing),r=$(H(t)),s=$(d().people.contacts).find(f=>f.address===t),c=$(d().people.blocked).includes(t),l=$(dt(t)),m=Ro();if(!d().conversations.get())return"";if(n.length>0)return Ue(n,{address:t,isGroup:e});if(l?.isForEverybody&&!o)return i.channelForEverybody;if(e){let f=r.filter(u=>!lt(u));return o||f.length===0?i.group:[...f.slice(0,wi).map(X),f.length>wi?"…":i.you].join(", ")}return s?m||c||s.presence==="offline"?"":i[s.presence]:t}function bi({summary:t}){let{address:e,isGroup:o}=t,n=d().conversations.get()?t.name:i.title,r=o?i.groupInfo:i.contactInfo,s=()=>o?si(e):gi(e);function c(l){let m=!o&&!d().people.blocked.get().includes(e);it(l,i.chatOptions,[{icon:"Info",label:r,run:s},{icon:"Image",label:i.gallery,run:()=>_o(e)},Tn(e),...co(t),m&&{icon:"Ban",label:i.block,isDanger:!0,run:()=>jo(e)}])}return a`
        <div class="bar chat-header">
            <${O} icon="ArrowLeft" label=${i.back} look="back" onClick=${qt} />
            <h2>
                <button class="row" title=${r} onClick=${s}>
                    <${et} address=${e} name=${n} isGroup=${o} detail=${Ca(t)} />
                </button>
            </h2>
            <${ao} summary=${t} />
            <${mr} address=${e} />
            <${O} icon="Search" label=${i.searchChat} onClick=${()=>$i(e)} />
            <${st} label=${i.chatOptions} onClick=${c} />
        </div>
    `}var Oa=/[\u2e80-\ud7a3]/g;function vi(t){return t.split(`
`).map(n=>n.replace(Oa,"  ").length).reduce((n,r)=>n+(Math.ceil(r/80)||1),0)>15}var yi=({time:t})=>new Date(t).toDateString();function ki(t){let e=[];for(let o=0,n=1;o<t.length;o=n++){let r=t[o];for(;r.event&&t[n]?.event&&yi(t[n])===yi(r);)n++;let s=t.slice(o,n);e.push(...s.length<3?s:[{...t[n-1],run:s}])}return e}function xi(t,e,o,n){let{start:r,end:s}=o.beforeDrawing(e),{isAtEnd:c}=o,[l,m]=k("idle"),[f,u]=k(""),p=Z(),h=async()=>m("idle");function w(b){l==="idle"&&(m("loading"),b().then(h,()=>m("failed")))}function y(){let b=o.nearEdges();b.top&&r===0&&e.hasOlder?w(t.loadOlder):b.bottom&&s===e.messages.length&&e.hasNewer&&w(t.loadNewer);let C=e.messages.slice(r,s).find(({key:E})=>E===o.topKey);u(C?Qt(C.time):""),o.isAtEnd!==c&&p(),n()}function x(){o.measure();let b=o.nearEdges();b.top&&r>0||b.bottom&&s<e.messages.length?p():y()}let g=D(()=>{});return g.current=()=>{o.restore(),y()},se(h),v(()=>g.current()),v(()=>{let b=o.element.current,C=new ResizeObserver(()=>g.current());return b&&[b,...b.children].forEach(E=>C.observe(E)),()=>C.disconnect()},[]),{start:r,end:s,day:f,onScroll:x,retry:h,hasFailed:l==="failed"}}var lo=t=>t.offsetTop+t.offsetHeight,mo=class{element={current:null};isAtEnd=!0;bottomKey;#t=!1;#e=!0;#s=0;#n="";#o;#r;goTo(e,o){this.#r={key:e,isHighlighted:o}}goToEnd(){this.measure(),this.isAtEnd=!0}holdTop(e){this.measure();let o=this.#i(e);o&&(this.isAtEnd=!1,this.#o={key:e,edge:o.offsetTop,isTop:!0})}detach(){this.#t=!0}get isFollowing(){return this.isAtEnd&&!this.#r}get anchorKey(){return this.#o?.key}beforeDrawing({messages:e,hasNewer:o}){this.measure();let n=this.#r?.key??(this.isAtEnd?void 0:this.#o?.key),r=n?e.findIndex(m=>m.key===n):-1;this.#t&&r<0&&(this.isAtEnd=!0);let s=e.length-140,c=Math.max(0,r<0?s:Math.min(r-55,s)),l=Math.min(e.length,c+140);return this.#e=l===e.length&&!o,{start:c,end:l}}measure(){if(!this.element.current||this.#t||this.#o?.isTop)return;let{scrollTop:e,scrollHeight:o,clientWidth:n,clientHeight:r}=this.element.current,s=`${n} ${r}`;o-e-r<24?this.isAtEnd||=this.#e:e<this.#s&&s===this.#n&&(this.isAtEnd=!1);let c=this.#a(),l=c.find(p=>lo(p)>e),m=p=>Math.min(p.offsetTop+28,lo(p))<=e+r,{key:f,caption:u}=c.filter(m).at(-1)?.dataset??{};this.#o=l&&{key:l.dataset.key,edge:lo(l)},this.bottomKey=u??f,this.#s=e,this.#n=s}restore(){let e=this.element.current;if(!e)return;let[o,n]=[this.#i(this.#r?.key),this.#i(this.#o?.key)];if(o)this.isAtEnd=!1,e.scrollTop=o.offsetTop-e.clientHeight/3,this.#r?.isHighlighted&&o.animate({background:["var(--highlight)","transparent"]},3e3);else if(this.isAtEnd)e.scrollTop=e.scrollHeight;else if(n&&this.#o){let{edge:r,isTop:s}=this.#o,c=(s?n.offsetTop:lo(n))-r;(c!==0||this.#t)&&(e.scrollTop=this.#s+c)}this.#r=this.#o=void 0,this.#t=!1,this.measure()}get topKey(){return this.isAtEnd||this.#s<24?void 0:this.#o?.key}nearEdges(){let{scrollTop:e=0,scrollHeight:o=0,clientHeight:n=0}=this.element.current??{};return{top:e<700,bottom:o-e-n<700}}#i(e){return e?this.#a().find(({dataset:o})=>o.key===e||o.caption===e):void 0}#a(){return[...this.element.current?.querySelectorAll("[data-key]")??[]]}};var Ea=3e5,Vo=class{scroller=new mo;unread=new wn;unfolded=new Set;seeksMention=!1;#t;constructor(e,o){this.around=o,this.destination=o,this.timeline=o?d().conversation(e).timeline({around:o,...hn}):le(e)}get isLongLeft(){return this.#t!==void 0&&Date.now()-this.#t>Ea}enter(){this.#t!==void 0&&(this.unread.reopen(!this.isLongLeft),this.#t=void 0)}leave(){this.#t=Date.now(),this.scroller.detach()}},ut=new Map;ot.subscribe(()=>ut.clear());function re(t){let e=ut.get(t);e?.around&&e.timeline.close(),ut.delete(t)}function Si(t,e){let o=ut.get(t);o&&(e&&e!==o.around||o.isLongLeft&&N(t).unread>0||!o.around&&o.timeline!==le(t))&&re(t);let r=ut.get(t)??new Vo(t,e);return ut.delete(t),ut.set(t,r),ut.size>$n&&re([...ut.keys()][0]),r.enter(),r}function Ci(t){re(t),Si(t).seeksMention=!0,R(t)}function Oi(t,e){let o=Si(t,e);return v(()=>()=>{o.leave(),!(!o.timeline.get().error||ut.get(t)!==o)&&(re(t),o.around||gn(t))},[o]),o}function uo({conversation:t,key:e}){let o=ut.get(t),n=Z(),r=!!o?.unfolded.has(e);function s(c){o?.unfolded[c?"add":"delete"](e),c&&o?.scroller.holdTop(e),n()}return[r,s]}var Aa=500,Ta={messages:[],isLoading:!0,hasOlder:!1,hasNewer:!1};function Ma(t){let e=Z();I(window,"focus",e),I(window,"blur",e),I(document,"visibilitychange",e);let o=pn(),n=$(d().status).state==="online",r=!$(d().isListCurrent)&&n;return!document.hidden&&!o&&!r&&(t||document.hasFocus())}function La({address:t,markedUnread:e}){let o=d().conversation(t),n=D({timer:0,message:void 0}).current;function r(){clearTimeout(n.timer),n.message&&ot.get()&&o.markRead(n.message),n.message=void 0}return v(()=>(e&&o.setFlags({markedUnread:!1}).catch(console.warn),r),[]),I(document,"visibilitychange",r),({message:s,isNewest:c})=>{n.message||Ee(t).catch(console.warn),n.message=s,clearTimeout(n.timer),c?r():n.timer=setTimeout(r,Aa)}}function Ei({timeline:t,scroller:e,unread:o},n,r){let s=Z(),[c,l]=k(!1),m=$(d().status).state,f=Ma(o.isOpening),u=La(n);e.measure();let{isFollowing:p,anchorKey:h}=e,y={isAttentive:f,isFollowing:p,mayLoad:m==="online"&&!c,topKey:h},{needs:x,target:g,goesToEnd:b}=o.update(r,n,y);g&&e.goTo(g,!1),b&&e.goToEnd();async function C(){if(x==="oldestKey"){let B=await d().conversation(n.address).firstUnread();return o.oldestKey=B?.key??"",s()}await t.loadOlder(),l(t.get()===r)}v(()=>l(!1),[m]),v(()=>{x&&C().catch(()=>l(!0))},[x,x==="older"&&r]);function E(){let B=f&&o.see(e.bottomKey);B&&u(B)}return{state:x&&o.isOpening&&p?Ta:r,markSeen:E}}function Ai({address:t}){let[e,o]=k("");function n(r){r.conversation===t&&o(`${F(r).name}: ${Dt(r).text}`)}return v(()=>d().onMessage(n),[t]),Gt(()=>{let r=setTimeout(()=>o(""),2e3);return()=>clearTimeout(r)},[e]),a`<div class="unseen" aria-live="polite">${e}</div>`}function Ti({message:t}){let{key:e,run:o,renamedTo:n}=t;if(o)return a`<${Pa} message=${t} run=${o} />`;let r=n===void 0?a`<${Mi} message=${t} />`:S(i.groupRenamed,{name:n});return a`<p class="day event" data-key=${e}>${r}</p>`}function Pa({message:t,run:e}){let[o,n]=uo(t),r=e.every(({event:s})=>s?.type==="joined");return a`
        <div class="day event" data-key=${t.key}>
            <button aria-expanded=${o} onClick=${()=>n(!o)}>
                ${S(r?i.membersJoined:i.memberChanges,{count:e.length})}
                <${P} name="ChevronDown" />
            </button>
            ${o&&e.map(s=>a`<p key=${s.key}><${Mi} message=${s} /></p>`)}
        </div>
    `}function Mi({message:{conversation:t,event:e}}){let{type:o="joined",address:n=""}=e??{},r=H(t).get().find(m=>m.address===n),{value:s}=Q(async()=>n?d().people.names([n]):void 0,[n]),c=nt(t)?M(n,s?.get(n)??(r&&X(r))):n,l={joined:i.memberJoined,left:i.memberLeft,removed:i.memberRemoved}[o];return S(l,{name:c||i.somebody})}var Ia=G(void 0);function Li({file:t,message:e,timeline:o}){let n=Fr(e.key),{name:r,url:s,progress:c=0}=t,l=$(Rt(s)?Wn(s??""):Ia),m=t.size??l?.total,[f,u]=k(""),[p,h]=k(!1),{state:w}=$(d().status);v(()=>h(!1),[w,s]);let y=Qe(p?s:void 0),x=j(t),g=Zt(t),b=()=>h(!0),C=f===s||Wt(s??"")&&!(Rt(s)&&x?.kind==="video"),E=Yt(x&&C&&!p?s:void 0,b),B=W("file",{frame:g}),_=_t=>a`
        <${P} name=${x?.icon??"FileText"} />
        <span class="row-text">
            <bdi class="name">${pe(t)}</bdi>
            <small>${_t}${m&&s?` · ${ye(m)}`:""}</small>
        </span>
    `;if(!s){let _t=e.state!=="failed"&&a`<progress aria-label=${i.uploading} value=${c}></progress>`;return n?a`<${_r} photo=${n}>${_t}<//>`:a`<div class=${B}>${_(_t||r)}</div>`}if(y)return a`<div class=${B} style=${g}>${_(i.fileGone)}</div>`;let q=Wt(s)?i.download:S(i.loadFrom,{site:No(s)}),[wt,ft]=Rt(s)?["button",{onClick:()=>T(te(t))}]:["a",{href:s,download:r,target:"_blank",rel:"noopener noreferrer"}],ho=Rt(s)&&!Wt(s)?i.siteRefuses:i.cannotShow,go=l?.total&&a`<progress aria-label=${i.loading} max="100" value=${l.percent}></progress>`,Tt=()=>a`
        <${wt} class=${B} style=${g} ...${ft}>${_(go||(p?ho:q))}<//>
    `;if(!x||p)return Tt();if(!C)return a`<button class="file" onClick=${()=>u(s)}>${_(q)}</button>`;if(!E)return a`<div class=${B} style=${g}>${_(go||i.loading)}</div>`;if(!g)return a`${x.kind==="audio"&&Tt()}<${no} url=${E} origin=${{message:e,file:t,timeline:o}} onError=${b} />`;if(x.kind==="video"){let _t=({target:ss})=>ss.videoWidth===0&&b();return a`
            <video
                class="frame"
                style=${g}
                src=${E}
                aria-label=${i.video}
                controls
                playsinline
                preload="metadata"
                onLoadedData=${_t}
                onError=${b}
            />
        `}return a`
        <button class="frame" style=${g} onClick=${()=>Tr({chat:o},{key:e.key,url:s})}>
            <img loading="lazy" decoding="async" src=${E} alt=${i.photo} onError=${b} />
        </button>
    `}var Ko=String.raw`[^\s<>"“”„«»‹›\p{Cf}\u3000-\u303f\uff00-\uff20]`,zo=String.raw`[\p{Script=Latin}\d_-]`,Ra=String.raw`(?:${zo}{1,63}\.){1,6}(?<ending>[a-z]{2,24})(?!${zo}|://)`,Na=new RegExp([String.raw`(?<scheme>https?://|xmpp:|mailto:)${Ko}+`,String.raw`geo:(?<latitude>-?[\d.]+),(?<longitude>-?[\d.]+)${Ko}*`,String.raw`(?<user>[\p{Script=Latin}\w.+-]{1,64}@)?${Ra}(?::\d+)?(?<path>/${Ko}*)?`,`${zo}+`].join("|"),"giu"),Da=/^(com|org|net|edu|gov|info|io|app|dev|eu|at|au|be|br|ca|ch|cn|de|dk|es|fr|it|jp|mx|nl|se|tv|tw|uk)$/,Pi={")":"(","]":"[","}":"{"};function Ba(t){let e=r=>t.split(r).length,o=Object.fromEntries(Object.keys(Pi).map(r=>[r,e(r)-e(Pi[r]??"")])),n=t.length;for(;".,;:!?'’…،؛؟".includes(t[n-1])||o[t[n-1]]-- >0;)n--;return t.slice(0,n)}function Ii(t){let e=[];for(let{0:o,index:n,groups:r={}}of t.matchAll(Na)){let{scheme:s,latitude:c,longitude:l,user:m,ending:f,path:u}=r;if(!s&&!c&&!f)continue;let p=Ba(o),h=n+p.length,w=y=>e.push({start:n,end:h,url:y,isPlace:!!c});s?p.length>s.length&&w(s.toLowerCase()+p.slice(s.length)):c?w(`https://www.openstreetmap.org/?mlat=${c}&mlon=${l}&zoom=16`):(!/[/@\\.]/.test(t.charAt(n-1))||t.endsWith("..",n))&&(m?w(`mailto:${p}`):(/^www\./i.test(p)||(u?/^[a-z]+$/:Da).test(f))&&w(`https://${p}`))}return e}var Fa={"*":"strong",_:"i","~":"s","`":"code"},_a=5,qo=t=>/\s/.test(t),Ri=t=>({tag:"span",parts:[{range:[t,t+1]}]});function Ga(t,e,o){for(let n=e+2;n<o;n++)if(t[n]===t[e]&&!qo(t[n-1]))return n;return-1}function Ni(t,[e,o]){let n=[],r=new Set,s=e;for(let c=e;c<o;c++){let[l,m]=[t[c],t[c+1]??" "],f=Fa[l];if(!f||r.has(l)||qo(m)||m===l||c>e&&!qo(t[c-1]))continue;let u=Ga(t,c,o);if(u<0){r.add(l);continue}let p=[c+1,u],h=f==="code"?[{range:p,isLiteral:!0}]:Ni(t,p);n.push({range:[s,c]},{tag:f,parts:[Ri(c),...h,Ri(u)]}),s=u+1,c=u}return[...n,{range:[s,o]}]}function Di(t,e,o=0){let n=[],r=l=>t.slice(...e[l]),s=l=>o<_a&&r(l).startsWith(">"),c=!1;for(let l=0,m=0;l<e.length;l=++m){let f=/^```[^`]*$/.test(r(l))&&l+1<e.length;if(f){do m++;while(m<e.length&&r(m)!=="```");let[u,p]=e[l],w=(p-u>3?[[u+3,p],...e.slice(l+1,m)]:e.slice(l+1,m)).flatMap(y=>[{range:y,isLiteral:!0},`
`]);n.push({tag:"pre",parts:w})}else if(s(l)){for(;m+1<e.length&&s(m+1);)m++;let u=e.slice(l,m+1).map(([p,h])=>[p+(t[p+1]===" "?2:1),h]);n.push({tag:"blockquote",parts:Di(t,u,o+1)})}else{c&&n.push(`
`);for(let u of Ni(t,e[l]))n.push(u)}c=!f&&!s(l)}return n}function Bi(t,e=0){let o=[];for(let n of t.slice(e).split(`
`))o.push([e,e+n.length]),e+=n.length+1;return Di(t,o)}var Ua=new RegExp("^(?:(?:\\p{RI}{2}|\\p{Extended_Pictographic}(?:\\uFE0F|\\p{Emoji_Modifier}|\\u200D\\p{Extended_Pictographic})*) ?){1,3}$","u"),Ha=/[\u0590-\u08FF\uFB1D-\uFDFF\uFE70-\uFEFC]/;function Wa({url:t,isPlace:e},o){if(!t.startsWith("xmpp:"))return a`<a href=${t} target="_blank" rel="noopener noreferrer">${e?`📍 ${i.place}`:o}</a>`;let n=bt(t);if(!Kt(n))return o;function r(s){s.preventDefault(),t.includes("?join")?io(n):R(n)}return a`<a href=${t} onClick=${r}>${o}</a>`}function Fi(t){let e=[],o=0;for(let n of Ii(t))e.push(t.slice(o,n.start),Wa(n,t.slice(n.start,n.end))),o=n.end;return[...e,t.slice(o)]}function _i({text:t,mentions:e},[o,n]){let r=[];for(let s of e){if(s.start<o||s.end>n)continue;let c=t.slice(s.start,s.end);r.push(Fi(t.slice(o,s.start)),a`<b class="mention">${c}</b>`),o=s.end}return[...r,...Fi(t.slice(o,n))]}function Gi(t,e){return e.flatMap(o=>o===`
`?o:"tag"in o?a`<${o.tag}>${Gi(t,o.parts)}<//>`:o.isLiteral?t.text.slice(...o.range):_i(t,o.range))}function Ui({message:t}){let{text:e,isUnstyled:o}=t,[n,r]=uo(t),s=!n&&vi(e),c=e.startsWith(fe)?fe.length:0,l=o?_i(t,[c,e.length]):Gi(t,Bi(e,c)),m=W("text",{"large-emoji":Ua.test(e),"two-way":Ha.test(e),me:c,folded:s});function f({currentTarget:p}){let h=p.closest("article")?.querySelector("[aria-haspopup]");h instanceof HTMLElement&&h.focus({preventScroll:!0}),r(!0)}return a`
        <div class=${m} dir="auto" onFocusIn=${({target:p})=>s&&p.matches(":focus-visible")&&r(!0)}>${c>0&&a`<b>${Oo(t)} </b>`}${l}</div>
        ${s&&a`<button class="link" onClick=${f}>${i.readMore}</button>`}
    `}function Hi(t){let{message:e,caption:o,original:n,originalCaption:r,isFirst:s,isTabStop:c,isExplainedBelow:l}=t,{timeline:m,isGroup:f,mayWrite:u,mayReact:p,members:h,onShowOriginal:w}=t,{key:y,isOwn:x,replyTo:g,retracted:b,error:C}=e,{name:E,address:B}=F(e),_=f&&s&&!x,[q]=mt(e),wt=Tt=>Ke(Tt,e,o),ft=()=>De(e);function ho(Tt){Lt()&&!Tt.target.closest("a, button, input, video")&&wt(Tt)}return V(()=>a`
        <article
            class=${W("message",{own:x,first:s})}
            style=${q&&Zt(q)}
            data-key=${y}
            data-caption=${o?.key}
        >
            <${je} messages=${[e]} timeline=${m} />
            ${_&&a`<${rt} address=${B} name=${E} size="small" />`}
            <div class="message-body">
                <div class=${W("bubble",{"has-file":q})} onClick=${ho} ...${Se(wt)}>
                    <bdi class=${_?"author":"unseen"} style=${Te(B??E)}>${E}</bdi>
                    <${xn} message=${e} />
                    ${e.isForwarded&&a`<small class="forwarded"><${P} name="Forward" />${i.forwarded}</small>`}
                    ${g&&a`
                        <button class="quote" onClick=${()=>w(e)}>
                            <${Ze} message=${n} caption=${r} reply=${e} />
                        </button>
                    `}
                    <${ja} ...${{message:e,caption:o,timeline:m,isExplainedBelow:l}} />
                    <${Va} message=${o??e} members=${h} />
                </div>
                <${On} parts=${[e,o]} />
                <${Eo} message=${e} mayReact=${p} />
                ${o&&a`<${Eo} message=${o} mayReact=${p} />`}
                ${C&&a`<${Ka} message=${e} />`}
            </div>
            ${!b&&a`
                <div class="message-tools">
                    ${u&&Ve(e,f)&&a`<${O} icon="Reply" label=${i.reply} tabindex="-1" onClick=${ft} />`}
                    <${st}
                        icon="Ellipsis"
                        label=${i.messageOptions}
                        tabindex=${c?0:-1}
                        onClick=${wt}
                    />
                </div>
            `}
        </article>
    `,[e,o,n,r,q,f,s,c,l,u,p,h,E])}function ja({message:t,caption:e,timeline:o,isExplainedBelow:n}){let{retracted:r,unsupported:s,invitesTo:c,file:l,text:m}=t;if($(d().people.blocked),t.call)return a`<${ur} message=${t} call=${t.call} />`;let f=c&&a`<p><button class="link" onClick=${()=>io(c)}>${i.openGroup}</button></p>`;if(r||s||t.acceptsInvitation||St(t)||!(l||m)){let u=s==="call"?i.callHint:r?.reason;return a`
            <span class="notice">
                <${ne} message=${t} />
                ${u&&a`<small>${u}</small>`}
                ${s==="encrypted"&&!n&&a`<${kn} message=${t} />`}
            </span>
            ${f}
        `}return a`
        ${mt(t).map(u=>a`<${Li} file=${u} message=${t} timeline=${o} />`)}
        ${[t,e].map(u=>u?.text&&a`<${Ui} message=${u} />`)}
        ${f}
    `}function Va({message:t,members:e}){let{isEdited:o,isOwn:n,retracted:r,time:s,state:c}=t;return a`
        <span class="stamp">
            ${o&&!r&&a`<span>${i.edited}</span>`}
            <${Cn} message=${t} />
            <time>${Pe(s)}</time>
            ${n&&(!r||c==="queued")&&a`<${Ge} ...${yr(t,e)} />`}
        </span>
    `}function Ka({message:t}){let e=d().conversation(t.conversation),o={failed:i.notSent,unconfirmed:i.unconfirmed},n=async()=>await Yn(t)&&e.retry(t);return a`
        <div class="failure" role="alert">
            <p>
                <b>${o[t.state]??i.changeFailed}</b>
                <br />
                ${jt(t.error)}
            </p>
            <button class="link" onClick=${()=>T(n())}>${i.retry}</button>
            <button class="link" onClick=${()=>T(e.discard(t))}>${i.discard}</button>
        </div>
    `}var za=3e5,qa=1e3,Xa=100,Qa=1.9,Ya=1.2;function Xo(t,{isOwn:e,nickname:o,sender:n,time:r}){return!t||Ce(t)||It(t.time)!==It(r)?!1:t.isOwn===e&&(e||t.nickname===o&&t.sender===n)&&r-t.time<za}function Wi(t){if(!t?.file||t.text||t.replyTo||t.error||t.isForwarded||!t.encryption&&ee(t.conversation))return!1;let{file:e}=t;return mt(t).length===1&&(e.url?Re(e):j(e)?.kind==="photo")}function Ja(t){let e=[],o=1/0;for(let n of t)o>=Qa&&(e.push([]),o=0),e[e.length-1].push(n),o+=Kn(n.file);return o<Ya?[...e.slice(0,-2),e.slice(-2).flat()]:e}function Za(t,e){if(!e||e.error&&!t.error||!t.retracted&&!!e.encryption!=!!t.encryption)return;let o=t.retracted&&e.retracted?.by===t.retracted.by&&e.time-t.time<qa;return e.captionOf===t.key||o&&Xo(t,e)?e:void 0}function ji(t,{start:e,end:o},n,r){let s=u=>{let[p,h]=[t[u-1],t[u]];return Wi(h)&&Wi(p)&&Xo(p,h)&&h.key!==n},c=e;for(;c>e-Xa&&s(c);)c--;let l=t.slice(c,o).filter(u=>!u.retracted&&!Ce(u)).at(-1);function m(u,p,h,w){let y=u.replyTo?.key&&t.find(({key:x})=>x===u.replyTo?.key);return a`
            <${Hi}
                key=${u.key}
                originalCaption=${y&&Jt(y,t)?.text}
                isExplainedBelow=${vn(u,w)}
                isTabStop=${(h??u)===l}
                ...${{message:u,caption:h,original:y,isFirst:p,...r}}
            />
        `}let f=[];for(let u=c,p=c+1;u<o;u=p++){let[h,w]=[t[u-1],t[u]],{key:y,time:x,isOwn:g}=w;for(;p<o&&s(p);)p++;let b=t.slice(u,p),C=b.length===1?Za(w,t[p]):void 0;C&&p++,(!h||It(h.time)!==It(x))&&f.push(a`<h3 key="day ${y}" class="day">${Qt(x)}</h3>`);let E=y===n||C?.key===n;E&&f.push(a`<h3 key="unread" class="unread-line">${i.unreadMessages}</h3>`);let B=E||!Xo(h,w);Ce(w)?f.push(a`<${Ti} key=${y} message=${w} />`):b.length===1?f.push(m(w,B,C,t[p])):f.push(a`
                <div key="album ${y}" class=${W("album",{own:g,first:B})}>
                    <${je} messages=${b} timeline=${r.timeline} />
                    ${r.isGroup&&B&&!g&&a`<${tc} message=${w} />`}
                    ${Ja(b).map(_=>a`<div class="album-row">${_.map(q=>m(q,!1))}</div>`)}
                </div>
            `)}return f}function tc({message:t}){let{name:e,address:o}=F(t);return a`
        <${rt} address=${o} name=${e} size="small" />
        <bdi class="author" style=${Te(o??e)} aria-hidden="true">${e}</bdi>
    `}var ec=20,oc=xe(".select input, .message:not(:has(.select)) [aria-haspopup], .event button");async function nc(t,e){for(let o=0;o<ec;o++){let n=t.get().messages.find(r=>r.key===e.key)?.replyTo?.key;if(n)return n;await t.loadOlder()}throw new at(i.originalMissing)}function rc(t,e){let o=$(t),n=()=>o.messages.filter(({ids:r})=>!r.stanza);return V(()=>e&&o.error?{...o,messages:n(),hasOlder:!1}:o,[o,e])}function Ki({summary:t,place:e,onShowNewest:o}){let{timeline:n,scroller:r,unread:s}=e,c=Z(),l=rc(n,t.left);if(e.destination&&!l.isLoading){let _=ic(l.messages,e.destination);e.unfolded.add(_),r.goTo(_,!0),e.destination=void 0}let m=Ei(e,t,l);e.seeksMention&&!s.isOpening&&(e.seeksMention=!1,h());let f=V(()=>({...m.state,messages:ki(m.state.messages)}),[m.state]),u=xi(n,f,r,m.markSeen);function p(){if(!s.isLineBelow(r.bottomKey))return o();r.goTo(s.line,!1),c()}function h(){let _=d().conversation(t.address),q=s.unseen.find(wt=>_.mentionsUser(wt));return q&&r.goTo(q.key,!0),!!q}function w(){f.hasNewer?Ci(t.address):h()?c():p()}let y=D(null);function x(){for(let _ of y.current?.getAnimations()??[])_.currentTime=0;u.onScroll()}let g=V(()=>_=>{T(nc(n,_).then(q=>r.goTo(q,!0))).then(c)},[]),{address:b,isGroup:C}=t,E=H(b).get(),B={timeline:n,isGroup:C,mayWrite:!Ct(b),mayReact:Le(b),members:E,onShowOriginal:g};return a`
        <div class=${W("history",{"of-group":C})}>
            <div
                ref=${r.element}
                class="log"
                role="log"
                aria-live="off"
                aria-label=${i.messages}
                tabindex="0"
                onScroll=${x}
                onKeyDown=${oc}
            >
                <div class="log-content">
                    ${f.hasOlder&&a`<${Vi} ...${u} />`}
                    <${sc} state=${f} left=${t.left} />
                    ${ji(f.messages,u,s.line,B)}
                    ${E.length===1&&!t.left&&a`
                        <div class="first-steps"><${Uo} group=${b} /></div>
                    `}
                    ${f.hasNewer&&a`<${Vi} ...${u} />`}
                </div>
            </div>
            ${u.day&&a`<p ref=${y} class="day floating" aria-hidden="true">${u.day}</p>`}
            ${!r.isAtEnd&&a`
                ${t.mentioned&&a`
                    <div class="to-mention">
                        <${O} icon="AtSign" label=${i.toMention} onClick=${w} />
                    </div>
                `}
                <div class="to-newest">
                    ${t.unread>0&&a`<${Ho} count=${t.unread} />`}
                    <${O} icon="ChevronDown" label=${i.toNewest} onClick=${p} />
                </div>
            `}
        </div>
    `}function ic(t,e){let o=t.filter(({time:r})=>r<=e.time).reverse();return(t.find(({key:r})=>r===e.key)??o.find(({text:r})=>r===e.text)??o[0])?.key??e.key}function Vi({hasFailed:t,retry:e}){return a`
        <div class="edge">
            ${t?a`<button class="button" onClick=${e}>${i.loadMore}</button>`:a`<${Y} />`}
        </div>
    `}function sc({state:{isLoading:t,error:e,messages:o},left:n}){let r=$(d().status).state==="offline";return t?r?a`<${K} icon="WifiOff" text=${i.historyOffline} />`:a`<${Y} />`:e?a`<${K} icon="Info" text=${n?i.membersOnly:i.noHistory} />`:o.length===0&&a`<${K} icon="MessageCircle" text=${i.sayHello} />`}var ac=1e3;function cc({address:t,isGroup:e,left:o}){let{state:n}=$(d().status);$(H(t)),v(()=>{if(!e||o||n!=="online")return;let r=0,s=()=>{r=0,ct(t).catch(console.warn)};s();let c=m=>{(m===t||H(t).get().some(u=>u.address===m))&&(r||=setTimeout(s,ac))},l=[d().groups.onMembers(c),d().people.onProfile(c)];return()=>{for(let m of l)m();clearTimeout(r)}},[e,o,n])}function lc(){let t=D(null),e=D(document.activeElement).current;return v(()=>(t.current?.contains(document.activeElement)||t.current?.focus(),()=>{!z.get().address&&e instanceof HTMLButtonElement&&e.focus({preventScroll:!0})}),[]),t}function zi({summary:t,around:e}){let{address:o}=t,n=Oi(o,e),{timeline:r,scroller:s}=n;$(d().people.blocked);let c=Z(),l=lc();cc(t);function m(){if(r.get().hasNewer)return re(o),R(o);s.goToEnd(),c()}let f=Ct(o),u={timeline:r,onShowNewest:m};return a`
        <section ref=${l} class="chat" tabindex="-1" aria-label=${pt(o,t.name)} onKeyDown=${Dr}>
            <${dr} timeline=${r}><${bi} summary=${t} /><//>
            <${Xe} />
            <${oo} />
            <${Ki} key=${n} summary=${t} place=${n} onShowNewest=${m} />
            ${f?a`<${mc} summary=${t} obstacle=${f} />`:a`<${Yr} address=${o} ...${u} />`}
            <${Ai} address=${o} />
        </section>
    `}function mc({summary:{address:t,mayRejoin:e},obstacle:o}){let n=(r,s)=>a`<button class="button" onClick=${()=>T(s(t))}>${r}</button>`;return a`
        <div class="read-only">
            <p role="status">${i[o]}</p>
            ${o==="youBlocked"&&n(i.unblock,Ae)}
            ${o==="notMember"&&e&&n(i.rejoin,r=>d().groups.join(r))}
        </div>
    `}var Qo=()=>L(i.newChat,()=>a`<${uc} />`,"tall");function uc(){let[t,e]=k(""),{found:o,isLoading:n}=me(t.trim()),r=$(At);return a`
        <${kt} label=${i.nameOrUsername} value=${t} onChange=${e} autofocus=${!Lt()} />
        <div class="picker">
            ${!t&&a`
                <${A} icon="Users" label=${i.newGroup} onClick=${he} />
                <${A} icon="AtSign" label=${i.joinGroup} onClick=${oi} />
                ${r&&a`<${A} icon="UserPlus" label=${i.invite} onClick=${()=>Ft()} />`}
            `}
            <${oe} people=${o} />
            ${t&&o.length===0&&a`<${So} query=${t} isLoading=${n} onTry=${R} />`}
        </div>
    `}function fo(){return a`
        <div class="first-steps">
            <${A} icon="Search" label=${i.findPerson} onClick=${Qo} />
            <${A} icon="Users" label=${i.newGroup} onClick=${he} />
            ${$(At)&&a`<${A} icon="UserPlus" label=${i.invite} onClick=${()=>Ft()} />`}
        </div>
    `}var Yo="eiderSilent";var fc=[[660,0],[990,.09]],qi=.25,gt,Jo=-1/0,ie=()=>localStorage.getItem(Yo)===null;function Xi(){ie()?localStorage.setItem(Yo,"true"):localStorage.removeItem(Yo),po(),Zo()}function po(){gt||!ie()||!globalThis.AudioContext||(gt=new AudioContext,gt.resume().then(Qi,console.warn))}function Qi(){performance.now()-Jo>=2e3/2&&gt?.suspend().catch(console.warn)}function Zo(){if(!(!gt||!ie()||performance.now()-Jo<2e3)){Jo=performance.now(),gt.resume().catch(console.warn);for(let[t,e]of fc){let o=gt.currentTime+e,n=new OscillatorNode(gt,{frequency:t}),r=new GainNode(gt);r.gain.setValueAtTime(.12,o),r.gain.exponentialRampToValueAtTime(.001,o+qi),n.connect(r).connect(gt.destination),n.start(o),n.stop(o+qi)}setTimeout(Qi,2e3)}}function Yi(){let{groups:t,people:e}=d(),o=$(t.invitations),n=$(e.requests);return o.length+n.length===0?null:a`
        <ul aria-label=${i.requests}>
            ${o.map(r=>a`<${pc} key=${r.group} ...${r} />`)}
            ${n.map(r=>a`
                <li key=${r} class="request">
                    <div class="row"><${et} address=${r} detail=${S(i.wantsContact,{address:r})} /></div>
                    <${Ji}
                        accept=${()=>e.add(r).then(()=>R(r))}
                        decline=${()=>e.remove(r)}
                    />
                </li>
            `)}
        </ul>
    `}function pc({group:t,name:e=i.group,from:o}){let{groups:n}=d(),r=S(i.invitedBy,{name:pt(o)});return a`
        <li class="request">
            <div class="row"><${et} name=${e} detail=${r} isGroup /></div>
            <${Ji}
                accept=${()=>n.join(t).then(()=>ce(t))}
                decline=${()=>n.leave(t)}
            />
        </li>
    `}function Ji({accept:t,decline:e}){return a`
        <div class="buttons">
            <button class="button" onClick=${()=>T(e())}>${i.decline}</button>
            <button class="button primary" onClick=${()=>T(t())}>${i.accept}</button>
        </div>
    `}var dc=8,$c=20,hc=xe("input, button.row");function gc(t){it(t,i.menu,[{icon:"Users",label:i.newGroup,run:he},At.get()&&{icon:"UserPlus",label:i.invite,run:Ft},{icon:"Smile",label:i.profile,run:yo},{icon:ie()?"BellOff":"Bell",label:ie()?i.soundOff:i.soundOn,run:Xi},{icon:"KeyRound",label:i.account,run:()=>open(Fn(),"_blank","noopener")},{icon:"LogOut",label:i.logOut,isDanger:!0,run:_n}])}function Zi(){let[t,e]=k(""),{address:o}=d();return zt(t!=="",()=>e("")),a`
        <section class="sidebar" aria-label=${i.chats} onKeyDown=${hc}>
            <div class="bar">
                <button class="icon-button" aria-label=${i.profile} title=${i.profile} onClick=${yo}>
                    <${rt} address=${o} name=${pt(o)} size="small" />
                </button>
                <h2>${i.chats}</h2>
                <${O} icon="SquarePen" label=${i.newChat} onClick=${Qo} />
                <${st} label=${i.menu} onClick=${gc} />
            </div>
            <${kt} label=${i.search} value=${t} onChange=${e} />
            <${Xe} />
            <${oo} />
            <${Sn} />
            <div class="sidebar-content">
                ${t.trim()?a`<${di} query=${t.trim()} onOpen=${()=>e("")} />`:a`<${wc} />`}
            </div>
            <${Rn} isDismissible />
        </section>
    `}function wc(){let[t,e]=k(!1),o=$(d().conversations),n=$(d().groups.invitations),r=o?.filter(l=>l.archived)??[];if(v(()=>e(!1),[r.length===0]),zt(t,()=>e(!1)),!o)return a`<${yc} />`;if(t)return a`
            <${A} icon="ArrowLeft" label=${i.allChats} onClick=${()=>e(!1)} />
            <h3>${i.archived}</h3>
            <${ge} chats=${r} label=${i.archived} />
        `;let s=n.map(({group:l})=>l),c=o.filter(l=>!l.archived&&!(l.left&&s.includes(l.address)));return a`
        ${r.length>0&&a`
            <${A}
                icon="Archive"
                label="${i.archived} (${r.length})"
                onClick=${()=>e(!0)}
            />
        `}
        <${Yi} />
        <${ge} chats=${c} />
        ${o.length<dc&&a`<${bc} conversations=${o} />`}
    `}function bc({conversations:t}){let e=$(d().people.contacts);if(e.length+t.length===0)return a`<${K} icon="MessageCircle" text=${i.noChats}><${fo} /><//>`;let o=e.filter(n=>!t.some(({address:r})=>r===n.address));return a`<${oe} people=${o.slice(0,$c)} />`}function yc(){return a`
        <div class="skeleton" role="progressbar" aria-label=${i.loading}>
            ${Array.from({length:6},()=>a`
                    <div class="row">
                        <span class="avatar"></span>
                        <span class="row-text"></span>
                    </div>
                `)}
        </div>
    `}function ts({muted:t,mentionsOnly:e},o,{hasFocus:n,isChatOpen:r,mayNotify:s}){if(!(t||e&&!o||n&&r))return!n&&s?"notification":"sound"}var es=t=>t.filter(({muted:e,mentioned:o})=>e&&o).length,$o=class{#t;find(e){let o=this.#t,n=e.flatMap(({reaction:s})=>s?.id??[]),r=e.filter(({reaction:s})=>s&&o&&!o.has(s.id));return this.#t=new Set([...[...o??[]].slice(-5e3),...n]),r}};var os=()=>globalThis.Notification?.permission==="granted"&&!!ot.get()?.isTrusted;async function tn(t,e){document.hasFocus()||!os()||await Pn(async o=>{await o.showNotification(t,{icon:"icon.png",...e});for(let n of await o.getNotifications({tag:e.tag}))n.body!==e.body&&In(o,n)})}function ns(t,e,o){let{address:n,name:r,isGroup:s}=t,c=ts(t,e,{hasFocus:document.hasFocus(),isChatOpen:z.get().address===n,mayNotify:os()}),l={body:o,tag:n,renotify:!0,data:{jid:n,isRoom:s}};return c==="sound"&&Zo(),c==="notification"&&tn(M(n,r),l).catch(console.warn),c}function vc(t){if(t.call&&tr())return;let e=N(t.conversation),{text:o}=Dt(t),n=d().conversation(e.address).mentionsUser(t);ns(e,n,e.isGroup?`${F(t).name}: ${o}`:o)}function kc(){let{conversations:t,isListCurrent:e}=d(),o=new $o;function n(){if(e.get())for(let s of o.find(t.get()??[])){if(s.unread>0&&!document.hasFocus())continue;let c=He(s);ns(s,!1,c)==="sound"&&U(c)}}n();let r=[t.subscribe(n),e.subscribe(n)];return()=>r.forEach(s=>s())}function xc(){let{invitations:t}=d().groups,e=t.get();return t.subscribe(o=>{for(let{group:n,name:r,from:s}of o){if(e.some(m=>m.group===n&&m.name===r))continue;let c=S(i.invitedBy,{name:M(s)}),l=e.some(m=>m.group===n);tn(r??i.group,{body:c,tag:n,silent:l}).catch(console.warn)}e=o})}function Sc(){let{requests:t}=d().people,e=new Set(t.get());return t.subscribe(o=>{for(let n of o.filter(r=>!e.has(r))){e.add(n);let r=S(i.wantsContact,{address:n});tn(M(n),{body:r,tag:`request ${n}`}).catch(console.warn)}})}function rs(){v(()=>d().onMessage(vc),[]),v(()=>d().onRetraction(e=>Ee(e).catch(console.warn)),[]),v(kc,[]),v(xc,[]),v(Sc,[]);let{value:t}=Q(()=>navigator.permissions.query({name:"notifications"}),[]);I(window,"click",po),I(window,"keypress",po),I(t,"change",()=>Oe().catch(console.warn))}function is(){let t=$(d().conversations)??[],e=$(d().groups.invitations).length+$(d().people.requests).length,o=t.reduce((r,{muted:s,unread:c})=>r+(s?0:c),e),n=o+es(t);v(()=>(document.title=n>0?`(${n>99?"99+":n}) ${i.title}`:i.title,navigator.setAppBadge?.(o).catch(console.warn),()=>{document.title=i.title}),[o,n])}function by(){let t=$(ot),[e]=rn(o=>reportError(o));return e?a`
            <main class="login">
                <h1 class="unseen">${i.title}</h1>
                <${K} icon="CircleAlert" text=${i.failed}>
                    <button class="button primary" onClick=${()=>location.reload()}>${i.retry}</button>
                <//>
            </main>
        `:a`
        <${t?Cc:Rr} key=${t} />
        <${dn} />
    `}function Cc(){let{address:t,around:e}=$(z);$(d().conversations),v(()=>d().people.onProfile(yn),[]),v(()=>{Pr()},[]),Un(),rs(),is(),se(Jr),se(Oe),I(window,"keydown",mn),I(window,"online",d().reconnect),I(window,"offline",Er),I(document,"visibilitychange",()=>document.hidden||d().reconnect()),I(window,"beforeunload",s=>{!ot.get()?.isTrusted&&d().unsent.get().length>0&&s.preventDefault()});let o=D(!1),n=$(d().isListCurrent);($(d().status).state==="offline"||n)&&(o.current=!0);let r=o.current&&t&&N(t);return a`
        <${er} />
        <main class=${W("messenger",{"has-chat":r})}>
            <h1 class="unseen">${i.title}</h1>
            <${Zi} />
            ${r?a`<${zi} key=${t} summary=${r} around=${e} />`:a`<${Oc} />`}
            <${Wr} />
        </main>
    `}function Oc(){let{address:t}=$(z);return!$(d().conversations)||t?a`<div class="welcome"><${Y} /></div>`:a`
        <div class="welcome">
            <img src="icon.svg" alt="" width="88" height="88" />
            <h2>${i.welcome}</h2>
            <p>${i.welcomeHint}</p>
            <${fo} />
            <small>${i.privacy}</small>
        </div>
    `}export{Nt as a,me as b,So as c,cr as d,Fe as e,Oo as f,pe as g,Dt as h,We as i,fr as j,fs as k,ps as l,Ke as m,ds as n,qe as o,Ro as p,Ar as q,Tr as r,tn as s,su as t,by as u};
