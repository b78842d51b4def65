import{$a as A,$b as Ae,$c as it,Aa as se,Ab as $n,Ac as St,Ba as N,Bb as le,Bc as Un,Ca as Ht,Cb as hn,Cc as Rt,Da as rn,Db as Oe,Dc as Yt,Ea as sn,Eb as gn,Ec as Hn,Fb as wn,Fc as j,Ga as be,Gb as M,Gc as lt,Ha as Wt,Hb as ft,Hc as Jt,Ia as Tt,Ib as vt,Ic as Wn,Ja as i,Jb as bn,Jc as Ie,Kb as yn,Kc as jn,La as S,Lb as vn,Lc as Zt,Ma as ye,Mb as kn,Na as at,Nb as xn,Nc as te,Oa as ve,Ob as Sn,Pa as jt,Pb as On,Pc as Vn,Qa as U,Qb as Cn,Qc as Kn,Ra as T,Rb as En,Sa as Vt,Sb as An,Ta as Kt,Tb as Tn,Tc as ee,Ua as an,Ub as $o,Uc as zn,Va as ht,Vb as Mn,Wa as ke,Wb as Ln,Xa as nt,Xb as Ce,Xc as qn,Ya as W,Yb as Ee,Yc as Xn,Za as P,Zb as Pn,Zc as Qn,_a as C,_b as kt,_c as Yn,ab as Y,ac as Te,ad as st,bb as V,bc as rt,bd as Re,ca as po,cb as zt,cc as In,da as tn,db as Mt,dc as Rn,dd as Jn,ea as we,eb as cn,ec as Nn,ed as go,fa as en,fb as ln,fc as et,fd as wo,gb as xe,gc as Me,gd as Zn,hb as Se,hc as ho,hd as tr,ic as Dn,id as er,ja as on,jb as Z,jc as Bn,jd as or,kb as bt,kc as H,la as k,lb as ae,lc as Lt,ld as nr,ma as Gt,mb as yt,mc as gt,na as v,nb as mn,nc as z,oa as B,ob as K,oc as ct,pa as X,pc as Xt,qa as nn,qb as R,qc as xt,ra as a,rb as ce,rc as _,sa as G,sb as qt,sc as Fn,ta as J,tc as Pt,ua as $,ub as un,uc as It,va as I,vb as fn,vc as _n,wa as Q,wb as pn,wc as Le,xa as Ut,xb as L,xc as Qt,ya as ot,yb as tt,yc as Pe,za as d,zb as dn,zc as Gn}from"./chunk-WVE5REXH.js";var Nt=Ht(()=>G(void 0)),Ne=t=>Nt(t.conversation).set({kind:"reply",message:t}),De=t=>Nt(t.conversation).set({kind:"edit",message:t,text:t.text});var bo=250;function me(t){let{people:e,conversations:o}=d(),n=(o.get()??[]).filter(({isGroup:u,address:p})=>!u&&Kt(p)),{value:r=[],isLoading:s}=Q(()=>e.find(t),[t],t?bo:0),l=[...[...$(e.contacts),...n,...r].filter(({address:u,name:p})=>vt(`${M(u,p)} ${u.split("@")[0]}`,t)),...s?[]:r];Kt(ht(t))&&l.push({address:ht(t)});let m=new Map;for(let{address:u,name:p}of l)m.set(u,m.get(u)??p);let f=[...m].map(([u,p])=>({address:u,name:p}));return f.sort((u,p)=>M(u.address,u.name).localeCompare(M(p.address,p.name),Tt)),{found:f,isLoading:s}}function oe({people:t,onOpen:e}){return t.length===0?null:a`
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
    `}function yo({query:t,isLoading:e,onTry:o}){if(e)return a`<${Y} />`;let n=`${ke(ht(t))}@${an(d().address)}`;return a`
        <${V} icon="Search" text=${t?i.nobodyFound:i.typeName}>
            ${Kt(n)&&a`
                <button type="button" class="button" onClick=${()=>o(n)}>
                    ${S(i.tryAddress,{address:n})}
                </button>
            `}
        <//>
    `}function rr(t,e){let o=d().people.contacts.get().filter(({address:r})=>!e.includes(r));return[...new Set(o.flatMap(({groups:r=[]})=>r))].filter(r=>vt(r,t.trim())).sort((r,s)=>r.localeCompare(s,Tt,{numeric:!0})).map(r=>({name:r,people:o.filter(({groups:s})=>s?.includes(r))})).filter(({people:r})=>r.length>1)}function ns({query:t,selected:e,excluded:o,onChange:n}){return rr(t,o).map(({name:r,people:s})=>{let c=e.filter(f=>!s.some(({address:u})=>u===f.address)),l=e.length-c.length===s.length,m=s.map(({address:f,name:u})=>({address:f,name:u}));return a`
            <label key="team ${r}" class="row">
                <${rt} name=${r} isGroup size="medium" />
                <span class="row-text">
                    <bdi class="name">${S(i.everybodyIn,{name:r})}</bdi>
                    <span class="detail">${S(i.peopleCount,{count:s.length})}</span>
                </span>
                <input type="checkbox" checked=${l} onChange=${()=>n(l?c:[...c,...m])} />
            </label>
        `})}function ue({selected:t,onChange:e,excluded:o=[],suggested:n=[],label:r=i.members,offersTeams:s}){let[c,l]=k(""),{found:m,isLoading:f}=me(c.trim()),u=n.filter(({address:g,name:b})=>vt(M(g,b),c.trim())),p=m.filter(g=>!u.some(({address:b})=>b===g.address)),h=[...u,...p].filter(({address:g})=>!o.includes(g)),w=g=>t.some(({address:b})=>b===g.address);function y(g){e(g),l("")}let O=g=>y(w(g)?t.filter(({address:b})=>b!==g.address):[...t,g]);return a`
        <${yt} label=${i.nameOrUsername} value=${c} onChange=${l} />
        <div class="picker" role="group" aria-label=${r}>
            ${s&&a`<${ns} ...${{query:c,selected:t,excluded:o}} onChange=${y} />`}
            ${h.map(g=>a`
                <label key=${g.address} class="row">
                    <${et} ...${g} detail=${g.isGroup?i.group:void 0} />
                    <input type="checkbox" checked=${w(g)} onChange=${()=>O(g)} />
                </label>
            `)}
            ${h.length===0&&!(s&&rr(c,o).length>0)&&a`<${yo} query=${c} isLoading=${f} onTry=${l} />`}
        </div>
        <div class="chips">
            ${t.map(g=>a`
                <button type="button" class="chip" onClick=${()=>O(g)}>
                    ${M(g.address,g.name)}
                    <${P} name="X" label=${i.remove} />
                </button>
            `)}
        </div>
    `}var vo={mayBeOvertaken:!0,separateCaption:!0};function ir(t){let{retracted:e,unsupported:o,invitesTo:n,file:r,text:s}=t;return!e&&!o&&!n&&!t.acceptsInvitation&&!kt(t)&&!!(r?r.url:s)}function Be(t,e){let o=t.map(({message:n,caption:r=n})=>({...n,text:r.text,encryption:n.encryption??r.encryption}));L(i.forward,n=>a`<${rs} messages=${o} close=${n} onSent=${e} />`,"tall")}function rs({messages:t,close:e,onSent:o}){let n=X(()=>new Map,[]),[r,s]=k([]),l={suggested:d().conversations.get()?.filter(({address:f})=>!xt(f)&&f.includes("@")),excluded:d().people.blocked.get(),label:i.chats};async function m(){if(r.length===0)throw new at(i.chooseChat);for(let[f,{address:u}]of r.entries()){let p=t.find(({encryption:y})=>y),h=await Yn(p??t[0],u);if(!h)return;let w={...vo,mayBeOvertaken:t.length===1,...h};for(let y of t.slice(n.get(u)))await d().conversation(u).forward(y,w),n.set(u,(n.get(u)??0)+1);s(r.slice(f+1))}e(),o?.(),U(i.forwarded)}return a`
        <${Z} action=${i.send} onSubmit=${m}>
            <${ue} selected=${r} onChange=${s} ...${l} />
            ${t.some(({file:f})=>f)&&a`<small>${i.locationForwarded}</small>`}
        <//>
    `}var sr=65e3,Fe=t=>t?{icon:"Video",text:i.videoCall}:{icon:"Phone",text:i.voiceCall};function ar({address:t}){if(!go(t))return null;let e=[!1,!0].map(n=>{let{icon:r,text:s}=Fe(n);return{icon:r,label:s,run:()=>wo(t,n)}}),o=n=>it(n,i.call,e);return a`
        ${e.map(({icon:n,label:r,run:s})=>a`<${C} icon=${n} label=${r} look="call-kind" onClick=${s} />`)}
        <${C} icon="Phone" label=${i.call} look="call-menu" aria-haspopup="menu" onClick=${o} />
    `}function cr({message:{conversation:t,isOwn:e,time:o},call:n}){let r=n.outcome?0:o+sr-Date.now(),s=J();v(()=>{if(r<=0)return;let h=setTimeout(s,Math.min(r,sr));return()=>clearTimeout(h)});let c=n.outcome??(r>0?"ringing":"missed"),l=!e&&(c==="missed"||c==="busy"),{icon:m,text:f}=Fe(n.isVideo),u={ringing:"",missed:e?i.noAnswer:i.callMissed,busy:e?i.callBusy:i.callMissed,declined:i.callDeclined,failed:i.callFailed,answered:n.seconds===void 0?i.callAnswered:St(n.seconds)}[c],p=()=>wo(t,n.isVideo);return a`
        <div class=${W("call-row",{missed:l})}>
            <${P} name=${l?"PhoneMissed":m} />
            <p>${f} <small>${u}</small></p>
        </div>
        ${c!=="ringing"&&go(t)&&a`<button class="link" onClick=${p}>${e?i.callAgain:i.callBack}</button>`}
    `}var fe="/me ",is={queued:{icon:"Clock",label:"waiting"},sent:{icon:"Check",label:"sent"},delivered:{icon:"CheckCheck",label:"delivered"},read:{icon:"CheckCheck",label:"read"},failed:{icon:"CircleAlert",label:"notSent"},unconfirmed:{icon:"CircleAlert",label:"unconfirmed"}},ko=t=>t.isOwn?M(d().address):_(t).name;function pe(t){let e=j(t)?.kind;return e&&e!=="audio"?i[e]:t.name}function Dt(t){let{retracted:e,unsupported:o,invitesTo:n,file:r}=t,s=t.text.startsWith(fe)?`${ko(t)} ${t.text.slice(fe.length)}`:t.text;return e?{icon:"Ban",text:e.by==="moderator"?i.removedByAdmin:i.deleted}:kt(t)?{icon:"Ban",text:i.youBlocked}:t.call?Fe(t.call.isVideo):o?{icon:o==="call"?"Phone":"Lock",text:i[o]}:t.acceptsInvitation?{icon:"UserPlus",text:i.invitationAccepted}:n?{icon:"Users",text:i.groupInvitation}:r?{icon:j(r)?.icon??"FileText",text:s||pe(r)}:s?{text:s}:{icon:"Info",text:i.unknownContent}}function ne({message:t}){$(d().people.blocked);let{icon:e,text:o}=Dt(t);return a`
        ${e&&a`<${P} name=${e} />`}
        <bdi>${o.slice(0,300)}</bdi>
    `}function _e({state:t,detail:e}){let{icon:o,label:n}=is[t];return a`<span class="state ${t}"><${P} name=${o} label=${e??i[n]} /></span>`}function Ge(t,{address:e,isGroup:o}){return o?t.length>1?i.severalTyping:S(i.nameTyping,{name:Pt(e,t[0])}):i.typing}function Ue({address:t,name:e,reaction:o}){let{nickname:n,emojis:r=[]}=o??{},s=n?Pt(t,n):M(t,e);return S(i.reacted,{name:s,emoji:r.join("")})}var He=G(void 0),lr=()=>He.set(void 0);K.subscribe(lr);ot.subscribe(lr);function mr({conversation:t,key:e}){import("./bar-YHWDT7OK.js").then(o=>K.get().address===t&&He.set({keys:[e],loaded:o}),()=>U(i.unreachable))}function ur({timeline:t,children:e}){let o=$(He);return o?a`<${o.loaded.Bar} keys=${o.keys} timeline=${t} />`:e}function We(t){let e=$(He);return e&&a`<${e.loaded.Box} keys=${e.keys} ...${t} />`}var ss=["👍","❤️","😂","😮","😢","🙏"],fr=({reactions:t})=>t.filter(({isOwn:e})=>e).map(({emoji:e})=>e);async function pr(t,e){let o=fr(t),n=o.includes(e)?o.filter(s=>s!==e):[...o,e],r=n.length>0?await Qn(t):{};r&&await T(d().conversation(t.conversation).setReactions(t,n,r))}function dr({message:t,close:e}){let o=fr(t),n=s=>pr(t,s);function r(s){Re(s,(c,l)=>{l(),n(c)}),e()}return a`
        <div class="quick-reactions" role="group" aria-label=${i.react} onClick=${e}>
            ${ss.map(s=>a`
                <button role="menuitemcheckbox" aria-checked=${o.includes(s)} onClick=${()=>n(s)}>
                    ${s}
                </button>
            `)}
            <${C} role="menuitem" icon="Plus" label=${i.moreEmoji} onClick=${r} />
        </div>
    `}function xo({message:t,mayWrite:e}){return t.reactions.length===0?null:a`
        <div class="reactions">
            ${t.reactions.map(({emoji:o,senders:n,isOwn:r})=>a`
                <button
                    key=${o}
                    aria-pressed=${r}
                    disabled=${!e}
                    title=${$r(n,t.conversation)}
                    onClick=${()=>pr(t,o)}
                >
                    <span>${o}</span>
                    <small>${n.length}</small>
                </button>
            `)}
        </div>
    `}function $r(t,e){let{isGroup:o}=N(e);return t.map(n=>o?Pt(e,n):M(n)).join(", ")}function hr(t,e){let o=e.map(({emoji:n,senders:r})=>a`
            <li class="row">
                ${n}
                <bdi>${$r(r,t)}</bdi>
            </li>
        `);L(i.reactions,()=>a`
            <ul>
                ${o}
            </ul>
        `)}function gr({state:t,readBy:e},o){if(!e||t!=="sent")return{state:t};let n=({address:r,nickname:s})=>e.some(c=>c.address?c.address===r:c.nickname===s);return o.length>0&&o.every(r=>ct(r)||n(r))?{state:"read"}:{state:"delivered",detail:S(i.readByCount,{count:e.length})}}function wr({conversation:t,readBy:e=[]}){let o=e.map(({address:n,nickname:r})=>a`
        <li class="row">
            <${et}
                address=${nt(t)?n:void 0}
                name=${r&&Pt(t,r)}
            />
        </li>
    `);L(i.readers,()=>a`<ul>${o}</ul>`)}function So({isOwn:t,retracted:e,unsupported:o,state:n,file:r,moreFiles:s,text:c}){return t&&!e&&!o&&!s&&n!=="failed"&&(!r||!!(r.url&&c))}function Oo({retracted:t,state:e,ids:o},n){return!t&&e!=="failed"&&!!(n?o.stanza:o.origin??o.id)}function as(t){L(i.report,e=>{async function o({reason:n,includesText:r}){await d().people.report(t,n,{includesText:!!r}),e(),U(i.reported)}return a`
            <${Z} action=${i.report} isDanger onCancel=${e} onSubmit=${o}>
                <p>${i.reportQuestion}</p>
                <label class="choice">
                    <input type="radio" name="reason" value="abuse" defaultChecked />
                    ${i.abuse}
                </label>
                <label class="choice">
                    <input type="radio" name="reason" value="spam" />
                    ${i.spam}
                </label>
                <${Mn} message=${t} />
            <//>
        `})}var cs=({conversation:t,isOwn:e})=>!N(t).left&&!!(e||Lt(t).get()?.mayModerate);async function ls(t){for(let e of t)await(e.isOwn?d().conversation(e.conversation).retract(e):d().groups.moderate(e))}function je(t,e,o,n){let{conversation:r,isOwn:s,retracted:c}=e;if(c)return;let{isGroup:l}=N(r),{file:m=lt(e)[0],hasReactions:f=!0}=n??{},u=o?[e,o]:[e],p=o??e,h=kt(e)?"":p.text,w=f?u.flatMap(x=>x.reactions):[],y=_(e).address??"",O=!xt(r),g=O&&Oo(e,l),b=[g&&{icon:"Reply",label:i.reply,run:()=>Ne(e)},ir(e)&&{icon:"Forward",label:i.forward,run:()=>Be([{message:e,caption:o}])},n?{icon:"Search",label:i.showInChat,run:()=>R(r,{...e})}:{icon:"Check",label:i.select,run:()=>mr(e)},w.length>0&&{icon:"Smile",label:i.reactions,run:()=>hr(r,w)},s&&!!e.readBy&&{icon:"CheckCheck",label:i.readers,run:()=>wr(e)},h!==""&&{icon:"Copy",label:i.copy,run:()=>Vt(h)},Vn(m)&&{icon:"Image",label:i.copyPhoto,run:()=>Kn(m)},!!m?.url&&{icon:"Download",label:i.download,run:()=>te(m)},O&&So(p)&&{icon:"Pencil",label:i.edit,run:()=>De(p)},l&&!s&&y!==""&&{icon:"MessageCircle",label:i.writePrivately,run:()=>R(y)},cs(e)&&{icon:"Trash2",label:i.delete,isDanger:!0,run:()=>tt(i.deleteForAll,ms(i.deleteHint,e),()=>ls(u))},!s&&{icon:"Flag",label:i.report,isDanger:!0,run:()=>as(p)}];it(t,i.messageOptions,b,x=>g&&f&&a`<${dr} message=${e} close=${x} />`)}function ms(t,{conversation:e}){return!N(e).isGroup&&be([d().address,e])?`${t} ${i.keptForAdmins}`:t}var us=/[\x88ˆ]%\0[\x04\r]\0\0\0\x01|%[\x88ˆ][\x04\r]\0\x01\0\0\0/,fs=/GPSLatitude|ISO6709|CMT4II\*|freeGPS |[+-]\d\d\.\d{3,}[+-]\d{3}\.\d{3,}([+-][\d.]+)?\//,ps=/\.(7z|rar|tar\.\w+|tgz)$/i,ds=/PK\x01\x02[^]{42}[^\0]{1,1000}?\.(dng|hei[cf]|jpe?g|mov|mp4)/i,Co=4e6,$s=100;async function br(t){for(let e=0;e<t.size;e+=Co){let o=await we(t,e,e+Co+$s);if(us.test(o)||fs.test(o))return!0}return!1}async function yr(t){return ps.test(t.name)?!0:await we(t,0,2)==="PK"&&ds.test(await we(t,-Co))}var Eo=/\.(avif|bmp|gif|hei[cf]|jfif|jpe?g|png|webp)$/i,hs=/Exif|eXIf|EXIF|exif|adobe\.xmp|Raw profile|Photoshop 3\.0/,gs=/^.PNG[^]*acTL|^RIFF[^]*ANIM/,vr=3e6,ws=1e6,Ao=t=>Eo.test(t.name)||t.type==="image/jpeg",To=async t=>hs.test(await t.text());async function Ve(t){let e=tn(new Uint8Array(await t.arrayBuffer()));if(!e)throw new Error("The format is unknown.");return new Blob([e],{type:t.type})}function bs(t){let{data:e}=t.getImageData(0,0,t.canvas.width,t.canvas.height);for(let o=3;o<e.length;o+=4)if(e[o]<255)return!0;return!1}async function ys(t,e){let o=Math.min(1,Math.sqrt(vr/(t.width*t.height))),[n,r]=[t.width,t.height].map(f=>Math.max(1,Math.round(f*o))),s=Rn(n,r);s.drawImage(t,0,0,n,r);let c=e.type!=="image/jpeg"&&bs(s),l=await Nn(s,c?"image/png":"image/jpeg");return{name:l.type===e.type&&Eo.test(e.name)?e.name:e.name.replace(Eo,"")+(c?".png":".jpg"),blob:l,width:n,height:r}}async function kr(t){let e=await In(t),o={name:t.name,blob:t,width:e.width,height:e.height},n=await t.slice(0,256).text(),r=gs.test(n),s=e.width*e.height<=vr&&t.size<=ws,c=/\.(gif|jpe?g|png|webp)$/i.test(t.name);if(n.startsWith("GIF8"))return o;if(r&&n.startsWith("RIFF"))return{...o,blob:await Ve(t)};if((r||s)&&c&&!await To(t))return o;try{return{...await ys(e,t),original:o}}catch{return{...o,blob:await Ve(t),original:o}}}var vs=3e3,wt=Ht(()=>G({files:[],preparations:0,wantsOriginals:!1,refusals:[]}));function pt(t,e){let o=wt(t);o.set({...o.get(),...e(o.get())})}var de=(t,e)=>pt(t,({files:o})=>({files:[...o,e]}));function xr(t){let{files:e,wantsOriginals:o}=wt(t).get();return pt(t,()=>({files:[],wantsOriginals:!1,refusals:[]})),e.map(n=>o&&n.original?{...n.original,warning:"locationKept"}:n)}async function ks(t){let e=Object.assign(document.createElement("video"),{preload:"metadata",src:URL.createObjectURL(t)});return await new Promise(o=>{e.onloadedmetadata=e.onerror=o,setTimeout(o,vs)}),URL.revokeObjectURL(e.src),{width:e.videoWidth,height:e.videoHeight}}async function xs(t){try{return await kr(t)}catch{let e={name:t.name,blob:t};return await To(t)?Ve(t).then(o=>({...e,blob:o,original:e}),()=>({...e,warning:"locationKept"})):e}}async function Ss(t){let e=j(t)?.kind==="video"&&await ks(t),o={name:t.name,blob:t,...e};if(await yr(t))return{...o,warning:"locationInside"};try{let n=await en(t);return n===t?o:{...o,blob:n,original:o}}catch{return{...o,warning:"locationKept"}}}async function Os(t){let e=d().maxFileBytes()??1/0;function o({size:r}){if(r>0&&r<=e)return;let s=r>0?i.fileTooLarge:i.fileEmpty;throw new at(S(s,{name:t.name,size:ye(e)}))}Ao(t)||o(t);let n=await(Ao(t)?xs(t):Ss(t));return o(n.blob),!n.warning&&await br(n.blob)&&(n.warning="locationKept"),n}async function Ke(t,e,o=[]){let n=r=>pt(t,({refusals:s})=>({refusals:[...s,r]}));pt(t,({preparations:r})=>({preparations:r+1,refusals:[]}));for(let r of e){let{name:s}=r;try{o.includes(s)?n(S(i.isFolder,{name:s})):de(t,await Os(r))}catch(c){let l=c instanceof at;n(l?c.message:S(i.fileUnreadable,{name:s}))}}pt(t,({preparations:r})=>({preparations:r-1}))}var Mo=G(!1);function Sr(){let t=()=>Mo.set(!1);Mo.set(!0),d().reconnect(),d().ping().then(t,t)}function Lo(){let{state:t}=$(d().status);return $(Mo)||t==="offline"}function ze(){let t=Lo();return a`
        <div class="connection" role="status">
            ${t&&a`
                <div class="note warning">
                    <${P} name="WifiOff" />
                    <p>${i.offline}</p>
                    <button class="link" onClick=${d().reconnect}>${i.reconnect}</button>
                </div>
            `}
        </div>
    `}var Cs=Ht(()=>G([]));function Po(t){try{return new URL(t.replace(/^aesgcm:/i,"https:")).host}catch{return t}}function Or(t,e){let o=Cs(t),n=Po(e);return{site:n,isAllowed:$(o).includes(n)||Wt(e),allow:()=>o.set([...new Set([...o.get(),n])])}}function qe(t){let[e,o]=k("");return Gt(()=>{if(!t)return;let n=t.replace(/^aesgcm:/i,"https:").split("#")[0];fetch(n,{method:"HEAD",credentials:"omit"}).then(({status:r})=>[404,410].includes(r)&&o(t),()=>{})},[t]),e===t}var Es=t=>new Promise(e=>{let o=t.subscribe(({isLoading:n})=>n||e(o()))}),Xe=class{shown=G(void 0);#t;#e;#s;#n;#o;#r=()=>{};constructor(e,o){this.#t=e,this.#e=e.files,this.#s=o,this.#o=(e.chat??e.files)?.subscribe(()=>this.#c()),this.#c()}async move(e){let o=this.#n=Symbol();try{for(;this.#n===o&&this.#m(e)&&(this.#c(),!!await this.#u(e)););let n=this.#n===o&&this.#l(e);n&&(this.#s={key:n.message.key,url:n.file.url})}finally{this.#n===o&&(this.#n=void 0),this.#c()}}close(){this.#n=void 0,this.#o?.(),this.#r()}#i(e){let o=e?.get().messages.flatMap(c=>this.#t.viewableIn(c).map(l=>({message:c,file:l}))),{key:n,url:r}=this.#s,s=o?.findIndex(c=>c.message.key===n&&c.file.url===r);if(!(!e||!o||s===void 0||s<0))return{...e.get(),all:o,index:s}}#a(){return this.#i(this.#e)??this.#i(this.#t.chat)}#l(e){let o=this.#a();return o?.all[o.index+e]}#m(e){return!!(this.#a()?.[e<0?"hasOlder":"hasNewer"]&&!this.#l(e))}async#u(e){if(this.#e&&this.#i(this.#e))return await(e<0?this.#e.loadOlder():this.#e.loadNewer()),!0;let o=this.#e?.get().isLoading?this.#e:this.#f();if(!o)return!1;await Es(o);let{error:n}=o.get();if(n)throw n;return!!this.#i(o)}#f(){let e=this.shown.get();if(!e)return;this.#r();let o=this.#e=this.#t.openFiles(e.message),n=o.subscribe(()=>this.#c());return this.#r=()=>{n(),o.close()},o}#c(){let e=this.#i(this.#t.chat),o=e??this.#i(this.#e),n=r=>!!this.#l(r)||this.#m(r);this.shown.set(o&&{...o.all[o.index],messages:o.messages,hasReactions:!!e,hasPrevious:n(-1),hasNext:n(1),isSeeking:!!this.#n})}};var As=4,Ts=50,Ms=t=>d().conversation(t.conversation).timeline({around:t,onlyFiles:!0}),Ls=t=>lt(t).filter(e=>e.url&&Wn(e));function Cr(t,e){un({label:i.photo,look:"dialog viewer",content:o=>a`<${Ps} timelines=${t} first=${e} close=${o} />`})}function Ps({timelines:t,first:e,close:o}){let n=X(()=>new Xe({...t,openFiles:Ms,viewableIn:Ls},e),[]),r=$(n.shown),[s,c]=k(1),l=B(null),m=x=>T(n.move(x));if(v(()=>()=>n.close(),[]),v(()=>r?c(1):o(),[r?.message.key,r?.file.url]),v(()=>r&&Nt(r.message.conversation).subscribe(x=>x&&o()),[]),I(window,"keydown",x=>{let E={ArrowLeft:-1,ArrowRight:1}[x.key],F=l.current?.parentElement===[...document.querySelectorAll("dialog")].at(-1);E&&F&&s===1&&!Er(x)&&m(E)}),!r)return null;let{message:f,file:u,hasPrevious:p,hasNext:h}=r,w=Jt(f,r.messages),{text:y}=w??f,O=j(u)?.kind==="photo",g=x=>je(x,f,w,r),b=(x,E)=>({"aria-disabled":!x,onClick:()=>x&&E()});return a`
        <div ref=${l} class="bar">
            <h2 class="row-text">
                <bdi class="name">${_(f).name}</bdi>
                <span class="detail">${Qt(f.time)}, ${Le(f.time)}</span>
            </h2>
            ${r.isSeeking&&a`<${Y} />`}
            <${C} icon="Forward" label=${i.forward} onClick=${()=>Be([{message:f,caption:w}])} />
            <${C} icon="Download" label=${i.download} onClick=${()=>T(te(u))} />
            <${st} label=${i.messageOptions} onClick=${g} />
            <${C} icon="X" label=${i.close} autofocus onClick=${o} />
        </div>
        <${Rs} key=${u.url} zoom=${s} onZoom=${O?c:void 0} onMove=${m}>
            <${Is} ...${r} isRequested=${u.url===e.url} />
        <//>
        ${y&&a`<p class="viewer-caption" dir="auto">${y.slice(0,300)}</p>`}
        <div class="bar viewer-tools">
            <${C} icon="ChevronLeft" label=${i.previousPhoto} ...${b(p,()=>m(-1))} />
            <${C} icon="ZoomOut" label=${i.zoomOut} ...${b(s>1,()=>c(s/2))} />
            <${C} icon="ZoomIn" label=${i.zoomIn} ...${b(O&&s<As,()=>c(s*2))} />
            <${C} icon="ChevronRight" label=${i.nextPhoto} ...${b(h,()=>m(1))} />
        </div>
    `}var Er=({target:t})=>t instanceof HTMLVideoElement;function Is({message:t,file:e,isRequested:o}){let{url:n=""}=e,r=j(e)?.kind==="video",{site:s,isAllowed:c,allow:l}=Or(t.conversation,n),[m,f]=k(o||!(r&&Rt(n))),[u,p]=k(!1),h=()=>p(!0),w=m&&(c||o),y=Yt(w?n:void 0,h),O=qe(u?n:void 0);if(u)return a`<${V} icon="CircleAlert" text=${O?i.fileGone:i.cannotShow} />`;if(!w){let g=()=>{l(),f(!0)};return a`
            <${V} icon=${r?"Video":"Image"} text=${e.name}>
                <button class="button" onClick=${g}>${c?i.play:S(i.loadFrom,{site:s})}</button>
            <//>
        `}return y?r?a`<video src=${y} aria-label=${i.video} controls playsinline preload="metadata" onError=${h} />`:a`<img src=${y} alt=${e.name} draggable=${!1} onError=${h} />`:a`<${Y} />`}function Rs({zoom:t,onZoom:e,onMove:o,children:n}){let r=B(null),s=B(0),c=r.current,l=c&&{x:(c.scrollLeft+c.clientWidth/2)/c.scrollWidth,y:(c.scrollTop+c.clientHeight/2)/c.scrollHeight};v(()=>{let u=r.current;!u||!l||u.scrollTo(l.x*u.scrollWidth-u.clientWidth/2,l.y*u.scrollHeight-u.clientHeight/2)},[t]);function m({pointerType:u,buttons:p,movementX:h,movementY:w}){u==="mouse"&&p===1&&r.current?.scrollBy(-h,-w)}function f(u){let{clientX:p,isPrimary:h}=u;if(Er(u))return;let w=s.current-p,y=(window.visualViewport?.scale??1)>1.01;h&&t===1&&!y&&Math.abs(w)>Ts&&o(Math.sign(w))}return a`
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
    `}var $e=new URLSearchParams(location.hash.slice(1));function Ar(){navigator.serviceWorker?.register("share-worker.js",{scope:"share"}).catch(console.warn)}function ou(){matchMedia("(display-mode: standalone)").matches||$e.has("share")?Ar():addEventListener("appinstalled",Ar)}async function Tr(){let t=$e.get("invitation"),e=$e.get("group")??"",o=$e.has("share");$e=new URLSearchParams;let n=o||await globalThis.caches?.has("share").catch(()=>!1);try{t?(await import("./received-invitation-4J42K6YI.js")).showReceivedInvitation({uri:t,group:e}):n&&await(await import("./received-share-CENR3WWX.js")).showReceivedShare()}catch{U(i.unreachable)}}function Mr(t){return new Promise((e,o)=>{let n=()=>o(new at(""));L(i.captcha,r=>a`<${Ns} picture=${t} onAnswer=${e} onGone=${n} close=${r} />`)})}function Ns({picture:t,onAnswer:e,onGone:o,close:n}){let r=Ut(t);v(()=>o,[]);async function s({answer:c}){e(c.trim()),n()}return a`
        <${Z} action=${i.createAccount} onCancel=${n} onSubmit=${s}>
            <img src=${r} alt=${i.captcha} />
            <${bt} label=${i.captchaAnswer} name="answer" autocomplete="off" autocapitalize="none" autofocus />
        <//>
    `}var Ds={invalid:"wrongLogin","not-authorized":"wrongLogin","host-unknown":"wrongLogin","account-disabled":"accountDisabled","temporary-auth-failure":"loginLater","policy-violation":"loginLater"},Bs={conflict:"nameTaken",invalid:"badUsername","jid-malformed":"badUsername","not-acceptable":"weakPassword"};async function Fs(t,e){let o=!1,n=r=>(o=!0,Mr(r));try{await on({url:sn,address:t,password:e,solveCaptcha:n})}catch(r){throw o&&ve(r)==="not-acceptable"?new at(i.captchaRefused):r}}function Lr(){let[t,e]=k(!1),o=$(tr),{domain:n,registration:r,sign_in:s}=rn;async function c({name:l,username:m,password:f}){let u=m.includes("@")?m.trim():`${t?m.trim():ke(m)}@${n}`;t&&await Fs(u,f),await nr(u,f),l?.trim()&&await T(d().people.setProfile({name:l.trim()}))}return a`
        <main class="login">
            <div class="login-card">
                <img src="icon.svg" alt="" width="64" height="64" />
                <h1>${n??i.title}</h1>
                ${o&&a`<p class="note" role="status">${i.loginEnded}</p>`}
                ${s&&a`<a class="button primary" href=${s}>${i.signIn}</a>`}
                <${Z}
                    key=${t}
                    action=${t?i.createAccount:i.logIn}
                    errors=${t?Bs:Ds}
                    onSubmit=${c}
                >
                    ${t&&a`<${ae} label=${i.yourName} autocomplete="name" required=${!1} />`}
                    <${bt}
                        label=${i.username}
                        name="username"
                        autocomplete="username"
                        autocapitalize="none"
                        defaultValue=${o}
                    />
                    <${_s} isNew=${t} />
                    <${Gs} />
                <//>
                ${!t&&a`
                    <details class="login-help">
                        <summary class="link">${i.forgotLogin}</summary>
                        <p>${i.forgotLoginHint}</p>
                    </details>
                `}
                ${r&&a`
                    <button class="link" onClick=${()=>e(!t)}>${t?i.haveAccount:i.newHere}</button>
                `}
            </div>
            <small>${i.privacy}</small>
            <small><a href="classic">${i.classic}</a></small>
        </main>
    `}function _s({isNew:t}){let[e,o]=k(!1);return a`
        <div class="password">
            <${bt}
                label=${i.password}
                name="password"
                type=${e?"text":"password"}
                autocomplete=${t?"new-password":"current-password"}
                autocapitalize="none"
                spellcheck=${!1}
            />
            <${C}
                icon=${e?"EyeOff":"Eye"}
                label=${i.showPassword}
                aria-pressed=${e}
                onClick=${()=>o(!e)}
            />
        </div>
    `}function Gs(){let t=({target:e})=>or(e.checked);return a`
        <div class="trust">
            <input id="trust" type="checkbox" aria-describedby="trust-hint" defaultChecked=${er()} onChange=${t} />
            <label for="trust">${i.trusted}</label>
            <small id="trust-hint">${i.trustedHint}</small>
        </div>
    `}var Us="textarea, select, input:not([type=checkbox], [type=radio], [type=range])",Hs="video, .voice *";function Ws({key:t,ctrlKey:e,altKey:o,metaKey:n},r){return n||e&&!o?t==="v":t===" "?!r:[...t].length===1||["Backspace","Dead","Process"].includes(t)}function Pr(t){let e=B(!0);I(window,"pointerdown",()=>e.current=!1),I(window,"keydown",o=>{if(!(o instanceof KeyboardEvent)||!(o.target instanceof Element)||((o.key==="Tab"||o.key.startsWith("Arrow"))&&(e.current=!0),o.target.matches(Us)||document.querySelector("dialog[open]")))return;let n=e.current||o.target.matches(Hs);!o.defaultPrevented&&Ws(o,n)&&t.current?.focus()})}function Ir({key:t,currentTarget:e,target:o}){if(t!=="Tab")return;let n=c=>c?.closest("[data-key]"),r=n(o)??n(e.querySelector('[data-key] [tabindex="0"]')),s=[...e.querySelectorAll("[data-key]")].filter(c=>c!==r);for(let c of s)c.setAttribute("inert","");setTimeout(()=>s.forEach(c=>c.removeAttribute("inert")))}var Qe=G({});function Rr(t,e){if(j(e)?.kind!=="photo")return;Qe.set({...Qe.get(),[t]:e});let o=d().unsent.subscribe(n=>{n.length>0||(Qe.set({}),o())})}var Nr=t=>$(Qe)[t];function Dr({photo:t,children:e}){return a`
        <div class="frame" style=${Zt(t)}>
            <img src=${Ut(t.blob)} alt=${t.name} />
            ${e}
        </div>
    `}function Ye({message:t,caption:e,reply:o,title:n}){let r=o?.replyTo;$(d().people.blocked);let s=t&&lt(t).find(Ie),c=t&&{...t,text:e||t.text},l=r?.isRetracted?i.deleted:r?.text||"…";return a`
        <span class="row-text">
            <bdi class="name">${n||(t?_(t).name:o&&Fn(o)||i.earlierMessage)}</bdi>
            <span class="detail">${c?a`<${ne} message=${c} />`:l}</span>
        </span>
        ${s&&a`<${Hn} loading="lazy" link=${s.url} alt="" />`}
    `}function Br(t){v(()=>()=>t.setTyping(!1),[]);function e(o){t.setDraft(o).catch(console.warn),t.setTyping(o!=="")}return[$(t.draft),e]}var Io=[1,1.5,2],Ze=G(1),dt=G(void 0),Ot={current:null};function Fr(t){let e=Ot.current;return e&&dt.get()?.track.url!==t.url&&(e.src=t.url,dt.set({track:t,paused:!0,seconds:0})),e}function Ro(t){let e=Fr(t);e?.paused?e.play().catch(console.warn):e?.pause()}function _r(t,e){let o=Fr(t);o&&(o.currentTime=e),Je()}function Bt(){dt.set(void 0),Ot.current?.removeAttribute("src"),Ot.current?.load()}function Je(){let[t,e]=[Ot.current,dt.get()?.track];t&&e&&dt.set({track:e,paused:t.paused,seconds:t.currentTime})}function Gr(){let t=$(dt)?.track.origin,e=$(Ze);return Yt(t?.file.url),v(()=>Bt,[]),v(()=>{Ot.current&&(Ot.current.playbackRate=Ot.current.defaultPlaybackRate=e)},[e]),v(()=>t?.timeline.subscribe(({messages:n})=>{n.find(({key:r})=>r===t.message.key)?.retracted&&Bt()}),[t]),a`<audio ref=${Ot} class="player" ...${{onPlay:Je,onPause:Je,onTimeUpdate:Je,onEnded:Bt,onError:Bt}}></audio>`}function to(){let{track:t,paused:e,seconds:o=0}=$(dt)??{},{address:n}=$(K);if(!t?.origin||t.origin.message.conversation===n)return null;let{message:r,file:s}=t.origin;return a`
        <div class="playback" role="group" aria-label=${i.nowPlaying}>
            <${C} icon=${e?"Play":"Pause"} label=${e?i.play:i.pause} onClick=${()=>Ro(t)} />
            <button class="row-text" onClick=${()=>R(r.conversation)}>
                <bdi class="name">${_(r).name}</bdi>
                <span class="detail">${pe(s)} · ${St(o)}</span>
            </button>
            <${C} icon="X" label=${i.stopPlaying} onClick=${Bt} />
        </div>
    `}function eo({onError:t,...e}){let[o,n]=k(0),r=$(dt),{paused:s=!0,seconds:c=0}=r?.track.url===e.url?r:{},l=$(Ze),m=`${l.toLocaleString(Tt)}×`,f=()=>Ze.set(Io[Io.indexOf(l)+1]??1);v(()=>()=>{!e.origin&&dt.get()?.track.url===e.url&&Bt()},[e.url]);let u=({target:h})=>n(Number.isFinite(h.duration)?h.duration:0),p=({target:h})=>_r(e,h.valueAsNumber);return a`
        <div class="voice" role="group" aria-label=${i.voice}>
            <audio src=${e.url} preload="metadata" onDurationChange=${u} onError=${t}></audio>
            <${C}
                icon=${s?"Play":"Pause"}
                label=${s?i.play:i.pause}
                look="primary"
                onClick=${()=>Ro(e)}
            />
            <input type="range" aria-label=${i.position} max=${Math.max(o,c)} step="any" value=${c} onInput=${p} />
            <small>${St(c||o)}</small>
            <button class="chip" aria-label="${i.speed} ${m}" title=${i.speed} onClick=${f}>
                ${m}
            </button>
        </div>
    `}var js=2;function Ur({address:t}){let[e,o]=k(!1);function n(r,s){if(o(!1),!s?.files.length)return;r.preventDefault();let l=[...s.items].map(m=>m.webkitGetAsEntry()).flatMap(m=>m?.isDirectory?m.name:[]);Ke(t,[...s.files],l)}return I(window,"paste",r=>{let{clipboardData:s}=r;s?.getData("text/html")&&s.getData("text/plain")||n(r,s)}),I(window,"drop",r=>n(r,r.dataTransfer)),I(window,"dragleave",r=>r.relatedTarget||o(!1)),I(window,"dragover",r=>{r.dataTransfer?.types.includes("Files")&&(r.preventDefault(),o(!0))}),e&&a`<div class="drop-target"><${V} icon="Paperclip" text=${i.dropHere} /></div>`}function Vs({file:t}){let e=Ut(t.blob),o=j(t);return o?.kind==="photo"?a`<img src=${e} alt=${t.name} />`:o?.kind==="voice"?a`<${eo} url=${e} />`:a`
        <${P} name=${o?.icon??"FileText"} />
        <small class="name">${t.name}</small>
    `}function Ks({files:t}){let e=t.flatMap(({name:r,warning:s})=>s?S(i[s],{name:r}):[]),o=e.length,n=o>js?S(i.locationsKept,{count:o}):e.join(" ");return n&&a`<div class="note warning" role="alert"><p>${n}</p></div>`}function Hr({address:t}){let{files:e,preparations:o,wantsOriginals:n,refusals:r}=$(wt(t)),s=c=>pt(t,()=>c);return a`
        ${r.length>0&&a`
            <div class="note warning" role="alert">
                <p>${r.join(" ")}</p>
                <${C} icon="X" label=${i.close} onClick=${()=>s({refusals:[]})} />
            </div>
        `}
        <${Ks} files=${e} />
        ${e.length+o>0&&a`
            <div class="tray">
                <ul aria-label=${i.attachments}>
                    ${e.map(c=>a`
                        <li key=${c} class=${j(c)?.kind==="voice"?"recorded":""}>
                            <${Vs} file=${c} />
                            <${C}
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
    `}var zs=6;function No(t,e){let o=[...H(e).get()].sort((s,c)=>z(c).length-z(s).length),n=[],r=0;for(let{index:s}of t.matchAll(/\B@/g)){let c=t.slice(s+1),l=u=>c.startsWith(u)&&!/\w/.test(c.charAt(u.length)),m=o.find(u=>l(z(u)));if(!m||s<r)continue;r=s+1+z(m).length;let f=N(e).isPublic&&m.nickname?void 0:m.address;n.push({address:f,nickname:m.nickname,start:s,end:r})}return n}function Wr(t,e,o){let[n,r]=k(0),[s,c]=k(!1),l=e.match(/\B@[^\s@]*$/)?.[0]??"";v(()=>{r(0),c(!1)},[l]);let f=(l&&!s?H(t).get():[]).filter(h=>!ct(h)&&vt(z(h),l.slice(1))).slice(0,zs);if(f.length===0)return;let u=h=>o(`@${z(h)} `,l.length),p=()=>u(f[n]??f[0]);return{attributes:{"aria-controls":"mentions","aria-activedescendant":`mention-${n}`},keys:{ArrowDown:()=>r((n+1)%f.length),ArrowUp:()=>r((n+f.length-1)%f.length),Enter:p,Tab:p,Escape:()=>c(!0)},list:a`
            <div id="mentions" class="mentions" role="listbox" aria-label=${i.members}>
                ${f.map((h,w)=>a`
                    <div
                        id="mention-${w}"
                        class="row"
                        role="option"
                        aria-selected=${w===n}
                        onClick=${()=>u(h)}
                    >
                        <${et} address=${h.address} name=${z(h)} detail="" />
                    </div>
                `)}
            </div>
        `}}var jr="audio/mp4;codecs=mp4a.40.2";async function qs(t){let o=(await new OfflineAudioContext(1,1,16e3).decodeAudioData(await t.arrayBuffer())).getChannelData(0),n=new Uint8Array(44+o.length*2),r=new DataView(n.buffer),s=(m,f)=>m+(f<<16),c=["fmt ",16,s(1,1),16e3,16e3*2,s(2,16)];return["RIFF",n.length-8,"WAVE",...c,"data",o.length*2].forEach((m,f)=>{typeof m=="string"?n.set(new TextEncoder().encode(m),f*4):r.setUint32(f*4,m,!0)}),o.forEach((m,f)=>{r.setInt16(44+f*2,Math.max(-1,Math.min(1,m))*32767,!0)}),new Blob([n],{type:"audio/wav"})}async function Xs(t,e){if(e)return{name:"voice-message.m4a",blob:t.slice(0,t.size,"audio/mp4")};try{return{name:"voice-message.wav",blob:await qs(t)}}catch{return{name:`voice-message.${t.type.includes("ogg")?"ogg":t.type.includes("mp4")?"m4a":"weba"}`,blob:t}}}async function Vr(){let t=MediaRecorder.isTypeSupported(jr),e=await navigator.mediaDevices.getUserMedia({audio:!0}),o=()=>e.getTracks().forEach(m=>m.stop()),n;try{n=new MediaRecorder(e,t?{mimeType:jr}:{}),n.start()}catch(m){throw o(),m}let r=[];n.ondataavailable=({data:m})=>r.push(m);let s=new Promise(m=>n.onstop=m);function c(){n.state!=="inactive"&&n.stop(),o()}async function l(){c(),await s;let m=new Blob(r,{type:r[0]?.type});return m.size>0?Xs(m,t):void 0}return{stop:c,finish:l}}var Qs=900;function Kr({address:t,onSend:e,onClose:o}){let n=X(Vr,[]),{value:r,error:s}=Q(()=>n,[]),[c,l]=k(0),m=B(null),f=B("keep");async function u({stop:w,finish:y}){if(f.current==="discard")return w();pt(t,({preparations:g})=>({preparations:g+1}));let O=await y();pt(t,({preparations:g})=>({preparations:g-1})),O&&de(t,O),O&&f.current==="send"&&e()}let p=w=>()=>{f.current=w,o()};v(()=>()=>{n.then(u,console.warn)},[]),v(()=>{s&&U(i.noMicrophone),(s||c>=Qs)&&o()},[s,c]),v(()=>{if(!r)return;m.current?.querySelectorAll("button")[2].focus();let w=Date.now(),y=setInterval(()=>l(Math.round((Date.now()-w)/1e3)),1e3);return()=>clearInterval(y)},[r]);let h=!r;return a`
        <div ref=${m} class="composer-row">
            <div class="composer-box">
                <${C} icon="Trash2" label=${i.discard} onClick=${p("discard")} />
                <p class="recording" role="timer">
                    ${r?`${i.recording} ${St(c)}`:i.loading}
                </p>
                <${C} icon="Square" label=${i.stopRecording} disabled=${h} onClick=${p("keep")} />
            </div>
            <${C}
                icon="SendHorizontal"
                label=${i.send}
                look="primary"
                disabled=${h}
                onClick=${p("send")}
            />
        </div>
    `}function zr({address:t,text:e,placeholder:o,field:n,keys:r,onChange:s}){let c=Wr(t,e.slice(0,n.current?.selectionStart),m),l=J();function m(p,h=0){let w=n.current;w&&(w.setRangeText(p,w.selectionStart-h,w.selectionEnd,"end"),w.focus(),s(w.value))}function f(p){let w=(c?.keys??r)[p.key];!w||p.shiftKey||cn(p)||(p.preventDefault(),w())}let u=p=>Re(p,h=>m(h),n.current);return a`
        ${c?.list}
        <${C} icon="Smile" label=${i.emoji} onClick=${u} />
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
    `}function Ys(t){let{groups:e}=d();N(t).isGroup&&e.invitations.get().some(({group:n})=>n===t)&&e.join(t).catch(console.warn)}function Js({address:t,timeline:e,onShowNewest:o}){let n=d().conversation(t),r=Nt(t),s=$(r),[c,l]=Br(n),m=s?.kind==="edit",f=s?.text??c,u=m?g=>r.set({...s,text:g}):l,p=f.trim();async function h(g){let{attachment:b}=g,x=n.send(g,{...vo,keepsMetadata:!0}).then(E=>b&&Rr(E,b));await T(x)||(g.text&&l(g.text),b&&de(t,b))}function w(){let g=xr(t).map(b=>({attachment:b}));p&&g.push({...g.pop(),text:p,mentions:No(p,t)}),g.length!==0&&(g[0].replyTo=s?.message,f&&l(""),r.set(void 0),o(),g.forEach(h),Ys(t))}async function y(g){if(!p&&!g.file)return;let b=No(p,t),x=()=>n.edit(g,p,b.length>0?{mentions:b}:{});(p===g.text||await T(x()))&&r.set(void 0)}async function O(){let{files:g,preparations:b}=wt(t).get();if(b>0||!(p||m||g.length>0))return;let x=qn(t,e.get().messages);x&&!await x||await(m?y(s.message):w())}return{intent:s,isEdit:m,text:f,setText:u,submit:O}}function qr(t){let{address:e,timeline:o}=t,{intent:n,isEdit:r,text:s,setText:c,submit:l}=Js(t),{files:m,preparations:f}=$(wt(e)),{messages:u}=$(o),[p,h]=k(!1),w=B(null),y=B(l);y.current=l,Pr(w);let O=()=>Nt(e).set(void 0);zt(!!n,O,{ignoresBack:!0}),zt(p,()=>h(!1),{ignoresBack:!0});let g=n&&(u.find(({key:ut})=>ut===n.message.key)??n.message);v(()=>{g?.retracted&&O()},[g]),v(()=>{(n||!Mt())&&w.current?.focus()},[n?.kind,n?.message,m,p]);function b(){let ut=u.filter(So).at(-1);ut&&De(ut)}let x=ut=>Ke(e,ut),E=!s.trim()&&m.length===0&&f===0&&!r,F={Enter:!Mt()&&l,ArrowUp:E&&!n&&b};zn();let D=m.length>0?i.caption:i[ee(e)?"encrypted":"message"],q=a`
        <div class="composer-row">
            <div class="composer-box">
                <${zr} onChange=${c} ...${{address:e,text:s,placeholder:D,field:w,keys:F}} />
                <${Cn} address=${e} />
                ${!r&&a`<${mn} icon="Paperclip" label=${i.attach} multiple onFiles=${x} />`}
            </div>
            ${E?a`<${C} icon="Mic" label=${i.record} look="primary" onClick=${()=>h(!0)} />`:a`<${Zs} isEdit=${r} disabled=${f>0} onClick=${l} />`}
        </div>
    `,Et={address:e,onSend:()=>y.current(),onClose:()=>h(!1)};return a`
        <div class="composer">
            <${En} address=${e} messages=${u} />
            ${n&&a`<${ta} kind=${n.kind} message=${g} messages=${u} onCancel=${O} />`}
            <${Hr} address=${e} />
            ${p?a`<${Kr} ...${Et} />`:q}
        </div>
        <${Ur} address=${e} />
    `}function Zs({isEdit:t,...e}){return a`
        <${C}
            icon=${t?"Check":"SendHorizontal"}
            label=${t?i.save:i.send}
            look="primary"
            onMouseDown=${o=>o.preventDefault()}
            ...${e}
        />
    `}function ta({kind:t,message:e,messages:o,onCancel:n}){let r={message:e,caption:Jt(e,o)?.text,title:t==="edit"&&i.editMessage};return a`
        <div class="intent">
            <${P} name=${t==="edit"?"Pencil":"Reply"} label=${i[t]} />
            <div class="quote"><${Ye} ...${r} /></div>
            <${C} icon="X" label=${i.cancel} onClick=${n} />
        </div>
    `}function Do(t){import("./gallery-VQL745LO.js").then(({showGallery:e})=>e(t),()=>U(i.unreachable))}function oo({address:t}){return a`<${A} icon="Image" label=${i.gallery} onClick=${()=>Do(t)} />`}var Ct=G(!1);async function Xr(){Ct.set(await d().people.mayInvite())}function Ft(t){import("./new-invitation-X4XRCJEG.js").then(({showNewInvitation:e})=>e(t),()=>U(i.unreachable))}function Qr({group:t,isPublic:e}){let[o,n]=e?[i.makePrivate,i.makePrivateHint]:[i.makePublic,i.makePublicHint];return a`<${A} icon=${e?"Lock":"Users"} label=${o} onClick=${()=>tt(o,n,()=>d().groups.setPublic(t,!e))} />`}function Yr({group:t}){let[e,o]=k(0),{value:n}=Q(()=>d().groups.isHistoryHidden(t),[t,e]);if(n===void 0)return null;let[r,s]=n?[i.showHistory,i.showHistoryHint]:[i.hideHistory,i.hideHistoryHint];async function c(){await d().groups.setHistoryHidden(t,!n),o(e+1)}return a`<${A} icon=${n?"Eye":"EyeOff"} label=${r} onClick=${()=>tt(r,s,c)} />`}var ea={invalid:"noSuchGroup","item-not-found":"noSuchGroup",conflict:"nameTaken","not-authorized":"needsPassword"},he=()=>L(i.newGroup,()=>a`<${oa} />`,"tall"),Jr=()=>L(i.joinGroup,()=>a`<${ti} />`);function no(t){let{isGroup:e,left:o}=N(t);e&&!o?R(t):L(i.joinGroup,()=>a`<${ti} group=${t} />`)}function Zr(t){L(i.addMembers,e=>a`<${na} group=${t} close=${e} />`,"tall")}function oa(){let[t,e]=k([]);async function o({name:n}){let r=t.map(({address:s})=>s);await ce(await d().groups.create({name:n.trim(),members:r}))}return a`
        <${Z} action=${i.createGroup} onSubmit=${o}>
            <${ae} label=${i.groupName} />
            <${ue} offersTeams selected=${t} onChange=${e} />
        <//>
    `}function ti({group:t}){let[e,o]=k(!1);async function n({address:r,nickname:s,password:c}){try{await d().groups.join(ht(r),{nickname:s.trim(),password:c})}catch(l){throw ve(l)==="not-authorized"&&o(!0),l}await ce(ht(r))}return a`
        <${Z} action=${i.join} errors=${ea} onSubmit=${n}>
            <${bt}
                label=${i.groupAddress}
                name="address"
                defaultValue=${t}
                inputmode="email"
                autocapitalize="none"
                autocomplete="off"
                autofocus
            />
            <${ae} label=${i.nameInGroup} name="nickname" defaultValue=${M(d().address)} />
            ${e&&a`<${bt} label=${i.password} name="password" type="password" autocomplete="off" />`}
        <//>
    `}function na({group:t,close:e}){let[o,n]=k([]),r=$(H(t)).map(({address:m})=>m),s=$(le(t)).messages.flatMap(({event:m})=>m?.address??[]),c=nt(t)?[...new Set(s)].map(m=>({address:m})):[];async function l(){await Promise.all(o.map(({address:m})=>d().groups.invite(t,m))),await gt(t),e(),o.length>0&&U(i.invited)}return a`
        <${Z} action=${i.add} onSubmit=${l}>
            <${ue} offersTeams selected=${o} onChange=${n} suggested=${c} excluded=${r} />
        <//>
    `}var Bo=t=>K.get().address===t&&qt();function ro(t){L(i.leaveGroup,e=>a`<${ra} summary=${t} close=${e} />`)}function ei({address:t,name:e}){tt(i.deleteGroup,S(i.deleteGroupHint,{name:M(t,e)}),async()=>{await d().groups.delete(t),Bo(t)})}function ra({summary:t,close:e}){let{address:o,name:n,isPublic:r}=t;Q(()=>gt(o),[]);let s=$(Lt(o))?.isLastOwner,c=$(H(o)).filter(f=>!ct(f)),l=c.filter(({assignableRoles:f})=>s&&f.includes("owner"));l.sort((f,u)=>Number(Xt(u))-Number(Xt(f)));async function m({successor:f}){f&&await d().groups.setRole(o,f,"owner"),await d().groups.leave(o),e(),Bo(o)}if(s&&c.length===0&&!r){let f=()=>d().groups.delete(o).then(e).then(()=>Bo(o));return a`
            <${Z} action=${i.deleteGroup} isDanger onCancel=${e} onSubmit=${f}>
                <p>${i.onlyMember} ${S(i.deleteGroupHint,{name:M(o,n)})}</p>
            <//>
        `}return a`
        <${Z} action=${i.leaveGroup} isDanger onCancel=${e} onSubmit=${m}>
            <p>${S(i.leaveHint,{name:M(o,n)})} ${!r&&i.leavePrivateHint}</p>
            ${l.length>0&&a`
                <label class="field">
                    ${i.nextOwner}
                    <select name="successor">
                        ${l.map(f=>a`<option value=${f.address}>${z(f)}</option>`)}
                    </select>
                </label>
            `}
        <//>
    `}var oi=t=>L(i.groupInfo,()=>a`<${ca} group=${t} />`,"drawer");function ia(t,e){let{groups:o}=d(),{address:n="",nickname:r="",isMuted:s,assignableRoles:c,mayBeMuted:l}=e,m=z(e),f=()=>gt(t),u=w=>c.includes(w),p=w=>()=>o.setRole(t,n,w).then(f),h=N(t).isPublic?"banned":"none";return[{icon:"MessageCircle",label:i.sendMessage,run:()=>R(n||`${t}/${r}`)},u("admin")&&{icon:"Shield",label:i.makeAdmin,run:p("admin")},u("member")&&Xt(e)&&{icon:"Shield",label:i.dismissAdmin,run:p("member")},u("owner")&&{icon:"Crown",label:i.makeOwner,run:()=>tt(i.makeOwner,S(i.makeOwnerHint,{name:m}),p("owner"))},l&&{icon:s?"Mic":"MicOff",label:s?i.allowWriting:i.muteMember,run:()=>o.setMuted(t,e,!s).then(f)},u(h)&&{icon:"UserMinus",label:i.removeMember,isDanger:!0,run:()=>tt(i.removeMember,S(i.removeMemberHint,{name:m}),p(h))}]}function sa({group:t,member:e}){let o=z(e),n=S(i.optionsFor,{name:o}),r=s=>it(s,n,ia(t,e));return a`
        <li class="row">
            <${et} address=${e.address} name=${o} detail=${ct(e)?i.you:e.address} />
            ${e.isMuted&&a`<${P} name="MicOff" label=${i.muted} />`}
            ${Xt(e)&&a`<span class="chip">${e.role==="owner"?i.owner:i.admin}</span>`}
            ${!ct(e)&&a`<${st} label=${n} onClick=${r} />`}
        </li>
    `}function Fo({group:t}){let e=$(Lt(t))?.mayInvite,o=$(Ct)?a`<${A} icon="Link" label=${i.inviteByLink} onClick=${()=>Ft(t)} />`:a`<small class="search-note">${i.noLinks}</small>`;return a`
        ${e&&a`<${A} icon="UserPlus" label=${i.addMembers} onClick=${()=>Zr(t)} />`}
        ${e&&nt(t)&&o}
    `}function aa({group:t}){let e=$(H(t)),{error:o,isLoading:n}=Q(()=>gt(t),[t]);return a`
        <div class="section">
            <h3>${i.members}${e.length>0&&` (${e.length})`}</h3>
            <${Fo} group=${t} />
            ${o&&a`<p class="problem" role="alert">${jt(o)}</p>`}
            ${n&&e.length===0&&a`<${Y} />`}
            <ul aria-label=${i.members}>
                ${e.map(r=>a`<${sa} key=${r.address??r.nickname} group=${t} member=${r} />`)}
            </ul>
        </div>
    `}function ca({group:t}){$(d().conversations);let e=N(t),o=$(Lt(t)),n=o?.mayEdit&&!e.left,r=()=>ei(e);async function s(c){await d().groups.setProfile(t,c),await wn(t)}return a`
        <${Me} address=${t} name=${e.name} isGroup onName=${n&&s} onPicture=${n&&s} />
        ${!e.left&&a`
            ${!nt(t)&&a`<small class="search-note">${i.remoteGroup} ${e.isPublic?i.remotePublic:i.remotePrivate}</small>`}
            <div class="section"><${oo} address=${t} /></div>
            <${aa} group=${t} />
            <div class="section">
                <h3>${e.isPublic?i.publicGroup:i.privateGroup}</h3>
                ${n&&a`<${Qr} group=${t} isPublic=${e.isPublic} />`}
                ${n&&!e.isPublic&&nt(t)&&a`<${Yr} group=${t} />`}
                <${A} icon="Copy" label=${i.copyAddress} onClick=${()=>Vt(t)} />
                <${A} icon="LogOut" label=${i.leaveGroup} isDanger onClick=${()=>ro(e)} />
                ${o?.mayDelete&&a`
                    <${A} icon="Trash2" label=${i.deleteGroup} isDanger onClick=${r} />
                `}
            </div>
        `}
    `}var la=36e5,ma=[{count:1,unit:"hour",hours:1},{count:8,unit:"hour",hours:8},{count:1,unit:"week",hours:168}],ni=t=>t?S(i.mutedUntil,{time:Gn(t)}):i.muted,io=({summary:t})=>t.muted&&a`<${P} name="BellOff" label=${ni(t.mutedUntil)} />`;function ua(t){L(i.mute,e=>{function o(r){let s=r&&Date.now()+r*la;e(),T(d().conversation(t).setFlags({muted:!0,mutedUntil:s}),ni(s))}let n=ma.map(({count:r,unit:s,hours:c})=>{let l=r.toLocaleString(Tt,{style:"unit",unit:s,unitDisplay:"long"});return a`<${A} icon="Clock" label=${l} onClick=${()=>o(c)} />`});return a`
            <p>${i.muteHint}</p>
            <div class="choices">
                ${n}
                <${A} icon="BellOff" label=${i.muteAlways} onClick=${()=>o()} />
            </div>
        `})}function ri({address:t,muted:e,mentionsOnly:o,isGroup:n,left:r}){let s=d().conversation(t);async function c(){await s.setFlags({mentionsOnly:!o}),o?U(i.allMessagesHint):U(ee(t)?i.mentionsEncrypted:i.mentionsOnlyHint)}return[e?{icon:"Bell",label:i.unmute,run:()=>s.setFlags({muted:!1})}:{icon:"BellOff",label:i.mute,run:()=>ua(t)},n&&!r&&!e&&{icon:o?"Bell":"AtSign",label:o?i.allMessages:i.mentionsOnly,run:c}]}function so(t){let{address:e,name:o,pinned:n,archived:r,markedUnread:s,unread:c,latest:l,isGroup:m,left:f}=t,u=d().conversation(e),p=()=>K.get().address===e&&qt();async function h(){l&&u.markRead(l,{includesUnreadable:!0}),s&&await u.setFlags({markedUnread:!1})}function w(){return p(),u.setFlags({markedUnread:!0})}function y(){let b=S(i.deleteChatHint,{name:M(e,o)}),E=!m&&be([d().address])?`${b} ${i.keptForAdmins}`:b;tt(i.deleteChat,E,()=>u.delete().then(p))}let O=c>0||s?{icon:"CheckCheck",label:i.markRead,run:h}:{icon:"MessageSquareDot",label:i.markUnread,run:w},g=!!l||m;return[g&&{icon:n?"PinOff":"Pin",label:n?i.unpin:i.pin,run:()=>u.setFlags({pinned:!n})},...ri(t),g&&{icon:r?"ArchiveRestore":"Archive",label:r?i.unarchive:i.archive,run:()=>u.setFlags({archived:!r}).then(()=>r||p())},g&&O,m&&!f&&{icon:"LogOut",label:i.leaveGroup,isDanger:!0,run:()=>ro(t)},g&&{icon:"Trash2",label:i.deleteChat,isDanger:!0,run:y}]}var fa=20;function ge({chats:t,label:e=i.chats,onOpen:o}){let{address:n}=$(K),[r,s]=k(fa);Gt(()=>s(1/0),[]);let c=t.slice(0,r);return a`
        <ul aria-label=${e} onClick=${o}>
            ${c.map(l=>a`<${pa} key=${l.address} summary=${l} isOpen=${l.address===n} />`)}
        </ul>
    `}function pa({summary:t,isOpen:e}){let{address:o,isGroup:n,latest:r,muted:s,pinned:c,unread:l,markedUnread:m}=t,f=s||t.mentionsOnly,u=ft(o,t.name),p=S(i.optionsFor,{name:u}),h=y=>it(y,p,so(t));return X(()=>a`
        <li class=${W("chat-row",{unread:l||m,muted:f})}>
            <button class="row" aria-current=${e} onClick=${()=>R(o)} ...${Se(h)}>
                <${rt} address=${o} name=${u} isGroup=${n} />
                <span class="row-text">
                    <span class="line">
                        <bdi class="name">${u}</bdi>
                        ${r&&a`<time>${Pe(r.time)}</time>`}
                    </span>
                    <span class="line">
                        <span class="detail"><${$a} summary=${t} isOpen=${e} /></span>
                        <${io} summary=${t} />
                        ${c&&a`<${P} name="Pin" label=${i.pinned} />`}
                        ${t.mentioned&&a`<${da} />`}
                        ${(l>0||m)&&a`<${_o} count=${m?0:l} />`}
                    </span>
                </span>
            </button>
            <${st} icon="ChevronDown" label=${p} onClick=${h} />
        </li>
    `,[t,e,u,It(Date.now())])}function _o({count:t}){let e=t>99?"99+":t||"";return a`<span class="badge" role="img" aria-label=${S(i.unreadCount,{count:e}).trim()}>${e}</span>`}function da(){return a`<span class="badge mentioned"><${P} name="AtSign" label=${i.mentioned} /></span>`}function $a({summary:t,isOpen:e}){let{address:o,latest:n,isGroup:r,left:s,reaction:c}=t,l=d().conversation(o),m=$(l.typing),[f]=$(wt(o)).files,u=$(l.draft)||f&&(j(f)?.kind==="voice"?i.voice:f.name);return $(H(o)),s?i.notMember:m.length>0?a`<em>${Ge(m,{address:o,isGroup:r})}</em>`:u&&!e?a`
            <em>${i.draft}</em>
            ${` ${u}`}
        `:n?c&&!t.unread?Ue(t):a`
        ${n.isOwn&&n.state!=="sent"&&a`<${_e} state=${n.state} />`}
        ${(r||n.isOwn)&&a`
            <bdi>${_(n).name}</bdi>
            ${": "}
        `}
        <${ne} message=${n} />
    `:i.noMessages}var ii=18;function si(t){let e=[...t];return e.length<=ii?t:`…${e.slice(-ii).join("").replace(/^\S*\s(?=\S)/,"")}`}function ai(t,e){let o=po(e).match(/[\p{L}\p{M}\p{N}]+/u)?.[0];if(!o)return;let n="",r=[];for(let{0:m,index:f}of t.matchAll(/./gsu))for(n+=po(m);r.length<n.length;)r.push(f);let s=[...n.matchAll(new RegExp(o,"g"))].map(({index:m})=>m),c=s.find(m=>!/[\p{L}\p{N}]/u.test(n[m-1]??""))??s[0];if(c===void 0)return;let l=r[c+o.length-1];return{start:r[c],end:r.find(m=>m>l)??t.length}}var Go=new Map;ot.subscribe(()=>Go.clear());function ci(t,e){let o=()=>({conversation:e,onDevice:e?Tn(e):!1}),n=async()=>t?d().searchInPages(t,o()):void 0,[r,s]=k(0);v(()=>d().onRetraction(()=>s(m=>m+1)),[]);let{value:c,...l}=Q(n,[t,r],bo);return{first:c,...l}}var li=({address:t,isGroup:e})=>e&&!nt(t);function mi({query:t,onOpen:e}){let o=$(d().conversations)??[],{found:n,isLoading:r}=me(t),s=ci(t),c=o.filter(({address:m,name:f})=>m===t||vt(M(m,f),t)),l=n.filter(m=>!c.some(({address:f})=>f===m.address));return a`
        ${c.length>0&&a`
            <h3>${i.chats}</h3>
            <${ge} chats=${c} onOpen=${e} />
        `}
        <${oe} people=${l} onOpen=${e} />
        <${fi} query=${t} ...${s} hasOthers=${r||c.length+l.length>0} />
        <${$o} />
        ${o.some(li)&&a`<small class="search-note">${i.remoteNotSearched}</small>`}
    `}var ui=t=>L(i.searchChat,()=>a`<${ha} address=${t} />`,"drawer");function ha({address:t}){let[e,o]=k(Go.get(t)??""),n=ci(e.trim(),t);return v(()=>{Go.set(t,e)},[e]),a`
        <${yt} label=${i.search} value=${e} onChange=${o} autofocus />
        <div class="picker">
            ${li(N(t))?a`<small class="search-note">${i.remoteGroup} ${i.searchedHere}</small>`:a`<${$o} address=${t} />`}
            ${e.trim()&&a`<${fi} query=${e.trim()} ...${n} isOneChat />`}
        </div>
    `}function fi({query:t,first:e,isLoading:o,error:n,hasOthers:r,isOneChat:s}){return o?a`<${Y} />`:n?a`<${V} icon="CircleAlert" text=${jt(n)} />`:e&&a`<${ga} key=${e} ...${{query:t,first:e,hasOthers:r,isOneChat:s}} />`}function ga({query:t,first:e,hasOthers:o,isOneChat:n}){let[{messages:r,loadOlder:s},c]=k(e),[l,m]=k(!1);async function f(){l||!s||(m(!0),await T(s().then(c)),m(!1))}let u=s?i.nothingFoundYet:i.nothingFound;return a`
        ${r.length>0?a`
            <h3>${i.messages}</h3>
            <ul aria-label=${i.messages}>
                ${r.map(p=>a`<${ba} ...${{message:p,query:t,isOneChat:n}} />`)}
            </ul>
        `:!o&&a`<${V} icon="Search" text=${u} />`}
        ${s&&a`
            <div class="search-older">
                <button class="button" aria-disabled=${l} onClick=${f}>
                    ${l&&a`<span class="spinner"></span>`}${i.searchOlder}
                </button>
            </div>
        `}
    `}function wa(t,e){let o=Dt(t).text;for(let n of[o,t.file?.name??""]){let r=ai(n,e);if(r)return a`
            ${si(n.slice(0,r.start))}
            <mark>${n.slice(r.start,r.end)}</mark>
            ${n.slice(r.end)}
        `}return o}function ba({message:t,query:e,isOneChat:o}){let{address:n,isGroup:r,name:s}=N(t.conversation),c=ft(n,s),l=_(t),m=o?l:{address:n,name:c,isGroup:r},f=X(()=>wa(t,e),[t,e]);return a`
        <li>
            <button class="row" onClick=${()=>R(n,{...t})}>
                <${rt} ...${m} size="medium" />
                <span class="row-text">
                    <span class="line">
                        <bdi class="name">${m.name}</bdi>
                        <time>${Pe(t.time)}</time>
                    </span>
                    <span class="detail">
                        ${!o&&(r||t.isOwn)&&`${l.name}: `} ${f}
                    </span>
                </span>
            </button>
        </li>
    `}var pi=t=>L(i.contactInfo,()=>a`<${ya} address=${t} />`,"drawer");function Uo(t){tt(i.block,S(i.blockHint,{name:M(t)}),()=>d().people.block(t))}function ya({address:t}){let{people:e}=d(),o=$(e.contacts).find(l=>l.address===t),n=$(e.blocked).includes(t),r=({name:l})=>e.add(t,l),s=()=>T(e.add(t),i.requestSent),c=()=>tt(i.removeContact,i.removeContactHint,()=>e.remove(t));return a`
        <${Me} address=${t} name=${o?.name} onName=${o&&r} />
        <div class="section">
            <${oo} address=${t} />
            <${A} icon="Copy" label=${i.copyAddress} onClick=${()=>Vt(t)} />
            ${o?a`<${A} icon="UserMinus" label=${i.removeContact} onClick=${c} />`:a`<${A} icon="UserPlus" label=${i.addContact} onClick=${s} />`}
            ${n?a`<${A} icon="Ban" label=${i.unblock} onClick=${()=>T(Ae(t))} />`:a`<${A} icon="Ban" label=${i.block} isDanger onClick=${()=>Uo(t)} />`}
        </div>
    `}var di=12;function va({address:t,isGroup:e,left:o}){let n=$(d().conversation(t).typing),r=$(H(t)),s=$(d().people.contacts).find(m=>m.address===t),c=$(d().people.blocked).includes(t),l=Lo();if(!d().conversations.get())return"";if(n.length>0)return Ge(n,{address:t,isGroup:e});if(e){let m=r.filter(f=>!ct(f));return o||m.length===0?i.group:[...m.slice(0,di).map(z),m.length>di?"…":i.you].join(", ")}return s?l||c||s.presence==="offline"?"":i[s.presence]:t}function $i({summary:t}){let{address:e,isGroup:o}=t,n=d().conversations.get()?t.name:i.title,r=o?i.groupInfo:i.contactInfo,s=()=>o?oi(e):pi(e);function c(l){let m=!o&&!d().people.blocked.get().includes(e);it(l,i.chatOptions,[{icon:"Info",label:r,run:s},{icon:"Image",label:i.gallery,run:()=>Do(e)},An(e),...so(t),m&&{icon:"Ban",label:i.block,isDanger:!0,run:()=>Uo(e)}])}return a`
        <div class="bar chat-header">
            <${C} icon="ArrowLeft" label=${i.back} look="back" onClick=${qt} />
            <h2>
                <button class="row" title=${r} onClick=${s}>
                    <${et} address=${e} name=${n} isGroup=${o} detail=${va(t)} />
                </button>
            </h2>
            <${io} summary=${t} />
            <${ar} address=${e} />
            <${C} icon="Search" label=${i.searchChat} onClick=${()=>ui(e)} />
            <${st} label=${i.chatOptions} onClick=${c} />
        </div>
    `}var ka=/[\u2e80-\ud7a3]/g;function gi(t){return t.split(`
`).map(n=>n.replace(ka,"  ").length).reduce((n,r)=>n+(Math.ceil(r/80)||1),0)>15}var hi=({time:t})=>new Date(t).toDateString();function wi(t){let e=[];for(let o=0,n=1;o<t.length;o=n++){let r=t[o];for(;r.event&&t[n]?.event&&hi(t[n])===hi(r);)n++;let s=t.slice(o,n);e.push(...s.length<3?s:[{...t[n-1],run:s}])}return e}function bi(t,e,o,n){let{start:r,end:s}=o.beforeDrawing(e),{isAtEnd:c}=o,[l,m]=k("idle"),[f,u]=k(""),p=J(),h=async()=>m("idle");function w(b){l==="idle"&&(m("loading"),b().then(h,()=>m("failed")))}function y(){let b=o.nearEdges();b.top&&r===0&&e.hasOlder?w(t.loadOlder):b.bottom&&s===e.messages.length&&e.hasNewer&&w(t.loadNewer);let x=e.messages.slice(r,s).find(({key:E})=>E===o.topKey);u(x?Qt(x.time):""),o.isAtEnd!==c&&p(),n()}function O(){o.measure();let b=o.nearEdges();b.top&&r>0||b.bottom&&s<e.messages.length?p():y()}let g=B(()=>{});return g.current=()=>{o.restore(),y()},se(h),v(()=>g.current()),v(()=>{let b=o.element.current,x=new ResizeObserver(()=>g.current());return b&&[b,...b.children].forEach(E=>x.observe(E)),()=>x.disconnect()},[]),{start:r,end:s,day:f,onScroll:O,retry:h,hasFailed:l==="failed"}}var ao=t=>t.offsetTop+t.offsetHeight,co=class{element={current:null};isAtEnd=!0;bottomKey;#t=!1;#e=!0;#s=0;#n="";#o;#r;goTo(e,o){this.#r={key:e,isHighlighted:o}}goToEnd(){this.measure(),this.isAtEnd=!0}holdTop(e){this.measure();let o=this.#i(e);o&&(this.isAtEnd=!1,this.#o={key:e,edge:o.offsetTop,isTop:!0})}detach(){this.#t=!0}get isFollowing(){return this.isAtEnd&&!this.#r}get anchorKey(){return this.#o?.key}beforeDrawing({messages:e,hasNewer:o}){this.measure();let n=this.#r?.key??(this.isAtEnd?void 0:this.#o?.key),r=n?e.findIndex(m=>m.key===n):-1;this.#t&&r<0&&(this.isAtEnd=!0);let s=e.length-140,c=Math.max(0,r<0?s:Math.min(r-55,s)),l=Math.min(e.length,c+140);return this.#e=l===e.length&&!o,{start:c,end:l}}measure(){if(!this.element.current||this.#t||this.#o?.isTop)return;let{scrollTop:e,scrollHeight:o,clientWidth:n,clientHeight:r}=this.element.current,s=`${n} ${r}`;o-e-r<24?this.isAtEnd||=this.#e:e<this.#s&&s===this.#n&&(this.isAtEnd=!1);let c=this.#a(),l=c.find(p=>ao(p)>e),m=p=>Math.min(p.offsetTop+28,ao(p))<=e+r,{key:f,caption:u}=c.filter(m).at(-1)?.dataset??{};this.#o=l&&{key:l.dataset.key,edge:ao(l)},this.bottomKey=u??f,this.#s=e,this.#n=s}restore(){let e=this.element.current;if(!e)return;let[o,n]=[this.#i(this.#r?.key),this.#i(this.#o?.key)];if(o)this.isAtEnd=!1,e.scrollTop=o.offsetTop-e.clientHeight/3,this.#r?.isHighlighted&&o.animate({background:["var(--highlight)","transparent"]},3e3);else if(this.isAtEnd)e.scrollTop=e.scrollHeight;else if(n&&this.#o){let{edge:r,isTop:s}=this.#o,c=(s?n.offsetTop:ao(n))-r;(c!==0||this.#t)&&(e.scrollTop=this.#s+c)}this.#r=this.#o=void 0,this.#t=!1,this.measure()}get topKey(){return this.isAtEnd||this.#s<24?void 0:this.#o?.key}nearEdges(){let{scrollTop:e=0,scrollHeight:o=0,clientHeight:n=0}=this.element.current??{};return{top:e<700,bottom:o-e-n<700}}#i(e){return e?this.#a().find(({dataset:o})=>o.key===e||o.caption===e):void 0}#a(){return[...this.element.current?.querySelectorAll("[data-key]")??[]]}};var xa=3e5,Ho=class{scroller=new co;unread=new gn;unfolded=new Set;seeksMention=!1;#t;constructor(e,o){this.around=o,this.destination=o,this.timeline=o?d().conversation(e).timeline({around:o,...$n}):le(e)}get isLongLeft(){return this.#t!==void 0&&Date.now()-this.#t>xa}enter(){this.#t!==void 0&&(this.unread.reopen(!this.isLongLeft),this.#t=void 0)}leave(){this.#t=Date.now(),this.scroller.detach()}},mt=new Map;ot.subscribe(()=>mt.clear());function re(t){let e=mt.get(t);e?.around&&e.timeline.close(),mt.delete(t)}function yi(t,e){let o=mt.get(t);o&&(e&&e!==o.around||o.isLongLeft&&N(t).unread>0||!o.around&&o.timeline!==le(t))&&re(t);let r=mt.get(t)??new Ho(t,e);return mt.delete(t),mt.set(t,r),mt.size>dn&&re([...mt.keys()][0]),r.enter(),r}function vi(t){re(t),yi(t).seeksMention=!0,R(t)}function ki(t,e){let o=yi(t,e);return v(()=>()=>{o.leave(),!(!o.timeline.get().error||mt.get(t)!==o)&&(re(t),o.around||hn(t))},[o]),o}function lo({conversation:t,key:e}){let o=mt.get(t),n=J(),r=!!o?.unfolded.has(e);function s(c){o?.unfolded[c?"add":"delete"](e),c&&o?.scroller.holdTop(e),n()}return[r,s]}var Sa=500,Oa={messages:[],isLoading:!0,hasOlder:!1,hasNewer:!1};function Ca(t){let e=J();I(window,"focus",e),I(window,"blur",e),I(document,"visibilitychange",e);let o=fn(),n=$(d().status).state==="online",r=!$(d().isListCurrent)&&n;return!document.hidden&&!o&&!r&&(t||document.hasFocus())}function Ea({address:t,markedUnread:e}){let o=d().conversation(t),n=B({timer:0,message:void 0}).current;function r(){clearTimeout(n.timer),n.message&&ot.get()&&o.markRead(n.message),n.message=void 0}return v(()=>(e&&o.setFlags({markedUnread:!1}).catch(console.warn),r),[]),I(document,"visibilitychange",r),({message:s,isNewest:c})=>{n.message||Ee(t).catch(console.warn),n.message=s,clearTimeout(n.timer),c?r():n.timer=setTimeout(r,Sa)}}function xi({timeline:t,scroller:e,unread:o},n,r){let s=J(),[c,l]=k(!1),m=$(d().status).state,f=Ca(o.isOpening),u=Ea(n);e.measure();let{isFollowing:p,anchorKey:h}=e,y={isAttentive:f,isFollowing:p,mayLoad:m==="online"&&!c,topKey:h},{needs:O,target:g,goesToEnd:b}=o.update(r,n,y);g&&e.goTo(g,!1),b&&e.goToEnd();async function x(){if(O==="oldestKey"){let F=await d().conversation(n.address).firstUnread();return o.oldestKey=F?.key??"",s()}await t.loadOlder(),l(t.get()===r)}v(()=>l(!1),[m]),v(()=>{O&&x().catch(()=>l(!0))},[O,O==="older"&&r]);function E(){let F=f&&o.see(e.bottomKey);F&&u(F)}return{state:O&&o.isOpening&&p?Oa:r,markSeen:E}}function Si({address:t}){let[e,o]=k("");function n(r){r.conversation===t&&o(`${_(r).name}: ${Dt(r).text}`)}return v(()=>d().onMessage(n),[t]),Gt(()=>{let r=setTimeout(()=>o(""),2e3);return()=>clearTimeout(r)},[e]),a`<div class="unseen" aria-live="polite">${e}</div>`}function Oi({message:t}){let{key:e,run:o,renamedTo:n}=t;if(o)return a`<${Aa} message=${t} run=${o} />`;let r=n===void 0?a`<${Ci} message=${t} />`:S(i.groupRenamed,{name:n});return a`<p class="day event" data-key=${e}>${r}</p>`}function Aa({message:t,run:e}){let[o,n]=lo(t),r=e.every(({event:s})=>s?.type==="joined");return a`
        <div class="day event" data-key=${t.key}>
            <button aria-expanded=${o} onClick=${()=>n(!o)}>
                ${S(r?i.membersJoined:i.memberChanges,{count:e.length})}
                <${P} name="ChevronDown" />
            </button>
            ${o&&e.map(s=>a`<p key=${s.key}><${Ci} message=${s} /></p>`)}
        </div>
    `}function Ci({message:{conversation:t,event:e}}){let{type:o="joined",address:n=""}=e??{},r=H(t).get().find(m=>m.address===n),{value:s}=Q(async()=>n?d().people.names([n]):void 0,[n]),c=nt(t)?M(n,s?.get(n)??(r&&z(r))):n,l={joined:i.memberJoined,left:i.memberLeft,removed:i.memberRemoved}[o];return S(l,{name:c||i.somebody})}var Ta=G(void 0);function Ei({file:t,message:e,timeline:o}){let n=Nr(e.key),{name:r,url:s,progress:c=0}=t,l=$(Rt(s)?Un(s??""):Ta),m=t.size??l?.total,[f,u]=k(""),[p,h]=k(!1),{state:w}=$(d().status);v(()=>h(!1),[w,s]);let y=qe(p?s:void 0),O=j(t),g=Zt(t),b=()=>h(!0),x=f===s||Wt(s??"")&&!(Rt(s)&&O?.kind==="video"),E=Yt(O&&x&&!p?s:void 0,b),F=W("file",{frame:g}),D=_t=>a`
        <${P} name=${O?.icon??"FileText"} />
        <span class="row-text">
            <bdi class="name">${pe(t)}</bdi>
            <small>${_t}${m&&s?` · ${ye(m)}`:""}</small>
        </span>
    `;if(!s){let _t=e.state!=="failed"&&a`<progress aria-label=${i.uploading} value=${c}></progress>`;return n?a`<${Dr} photo=${n}>${_t}<//>`:a`<div class=${F}>${D(_t||r)}</div>`}if(y)return a`<div class=${F} style=${g}>${D(i.fileGone)}</div>`;let q=Wt(s)?i.download:S(i.loadFrom,{site:Po(s)}),[Et,ut]=Rt(s)?["button",{onClick:()=>T(te(t))}]:["a",{href:s,download:r,target:"_blank",rel:"noopener noreferrer"}],Jo=Rt(s)&&!Wt(s)?i.siteRefuses:i.cannotShow,At=l?.total&&a`<progress aria-label=${i.loading} max="100" value=${l.percent}></progress>`,Zo=()=>a`
        <${Et} class=${F} style=${g} ...${ut}>${D(At||(p?Jo:q))}<//>
    `;if(!O||p)return Zo();if(!x)return a`<button class="file" onClick=${()=>u(s)}>${D(q)}</button>`;if(!E)return a`<div class=${F} style=${g}>${D(At||i.loading)}</div>`;if(!g)return a`${O.kind==="audio"&&Zo()}<${eo} url=${E} origin=${{message:e,file:t,timeline:o}} onError=${b} />`;if(O.kind==="video"){let _t=({target:os})=>os.videoWidth===0&&b();return a`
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
        <button class="frame" style=${g} onClick=${()=>Cr({chat:o},{key:e.key,url:s})}>
            <img loading="lazy" decoding="async" src=${E} alt=${i.photo} onError=${b} />
        </button>
    `}var Wo=String.raw`[^\s<>"“”„«»‹›\p{Cf}\u3000-\u303f\uff00-\uff20]`,jo=String.raw`[\p{Script=Latin}\d_-]`,Ma=String.raw`(?:${jo}{1,63}\.){1,6}(?<ending>[a-z]{2,24})(?!${jo}|://)`,La=new RegExp([String.raw`(?<scheme>https?://|xmpp:|mailto:)${Wo}+`,String.raw`geo:(?<latitude>-?[\d.]+),(?<longitude>-?[\d.]+)${Wo}*`,String.raw`(?<user>[\p{Script=Latin}\w.+-]{1,64}@)?${Ma}(?::\d+)?(?<path>/${Wo}*)?`,`${jo}+`].join("|"),"giu"),Pa=/^(com|org|net|edu|gov|info|io|app|dev|eu|at|au|be|br|ca|ch|cn|de|dk|es|fr|it|jp|mx|nl|se|tv|tw|uk)$/,Ai={")":"(","]":"[","}":"{"};function Ia(t){let e=r=>t.split(r).length,o=Object.fromEntries(Object.keys(Ai).map(r=>[r,e(r)-e(Ai[r]??"")])),n=t.length;for(;".,;:!?'’…،؛؟".includes(t[n-1])||o[t[n-1]]-- >0;)n--;return t.slice(0,n)}function Ti(t){let e=[];for(let{0:o,index:n,groups:r={}}of t.matchAll(La)){let{scheme:s,latitude:c,longitude:l,user:m,ending:f,path:u}=r;if(!s&&!c&&!f)continue;let p=Ia(o),h=n+p.length,w=y=>e.push({start:n,end:h,url:y,isPlace:!!c});s?p.length>s.length&&w(s.toLowerCase()+p.slice(s.length)):c?w(`https://www.openstreetmap.org/?mlat=${c}&mlon=${l}&zoom=16`):(!/[/@\\.]/.test(t.charAt(n-1))||t.endsWith("..",n))&&(m?w(`mailto:${p}`):(/^www\./i.test(p)||(u?/^[a-z]+$/:Pa).test(f))&&w(`https://${p}`))}return e}var Ra={"*":"strong",_:"i","~":"s","`":"code"},Na=5,Vo=t=>/\s/.test(t),Mi=t=>({tag:"span",parts:[{range:[t,t+1]}]});function Da(t,e,o){for(let n=e+2;n<o;n++)if(t[n]===t[e]&&!Vo(t[n-1]))return n;return-1}function Li(t,[e,o]){let n=[],r=new Set,s=e;for(let c=e;c<o;c++){let[l,m]=[t[c],t[c+1]??" "],f=Ra[l];if(!f||r.has(l)||Vo(m)||m===l||c>e&&!Vo(t[c-1]))continue;let u=Da(t,c,o);if(u<0){r.add(l);continue}let p=[c+1,u],h=f==="code"?[{range:p,isLiteral:!0}]:Li(t,p);n.push({range:[s,c]},{tag:f,parts:[Mi(c),...h,Mi(u)]}),s=u+1,c=u}return[...n,{range:[s,o]}]}function Pi(t,e,o=0){let n=[],r=l=>t.slice(...e[l]),s=l=>o<Na&&r(l).startsWith(">"),c=!1;for(let l=0,m=0;l<e.length;l=++m){let f=/^```[^`]*$/.test(r(l))&&l+1<e.length;if(f){do m++;while(m<e.length&&r(m)!=="```");let[u,p]=e[l],w=(p-u>3?[[u+3,p],...e.slice(l+1,m)]:e.slice(l+1,m)).flatMap(y=>[{range:y,isLiteral:!0},`
`]);n.push({tag:"pre",parts:w})}else if(s(l)){for(;m+1<e.length&&s(m+1);)m++;let u=e.slice(l,m+1).map(([p,h])=>[p+(t[p+1]===" "?2:1),h]);n.push({tag:"blockquote",parts:Pi(t,u,o+1)})}else{c&&n.push(`
`);for(let u of Li(t,e[l]))n.push(u)}c=!f&&!s(l)}return n}function Ii(t,e=0){let o=[];for(let n of t.slice(e).split(`
`))o.push([e,e+n.length]),e+=n.length+1;return Pi(t,o)}var Ba=new RegExp("^(?:(?:\\p{RI}{2}|\\p{Extended_Pictographic}(?:\\uFE0F|\\p{Emoji_Modifier}|\\u200D\\p{Extended_Pictographic})*) ?){1,3}$","u"),Fa=/[\u0590-\u08FF\uFB1D-\uFDFF\uFE70-\uFEFC]/;function _a({url:t,isPlace:e},o){if(!t.startsWith("xmpp:"))return a`<a href=${t} target="_blank" rel="noopener noreferrer">${e?`📍 ${i.place}`:o}</a>`;let n=ht(t);if(!Kt(n))return o;function r(s){s.preventDefault(),t.includes("?join")?no(n):R(n)}return a`<a href=${t} onClick=${r}>${o}</a>`}function Ri(t){let e=[],o=0;for(let n of Ti(t))e.push(t.slice(o,n.start),_a(n,t.slice(n.start,n.end))),o=n.end;return[...e,t.slice(o)]}function Ni({text:t,mentions:e},[o,n]){let r=[];for(let s of e){if(s.start<o||s.end>n)continue;let c=t.slice(s.start,s.end);r.push(Ri(t.slice(o,s.start)),a`<b class="mention">${c}</b>`),o=s.end}return[...r,...Ri(t.slice(o,n))]}function Di(t,e){return e.flatMap(o=>o===`
`?o:"tag"in o?a`<${o.tag}>${Di(t,o.parts)}<//>`:o.isLiteral?t.text.slice(...o.range):Ni(t,o.range))}function Bi({message:t}){let{text:e,isUnstyled:o}=t,[n,r]=lo(t),s=!n&&gi(e),c=e.startsWith(fe)?fe.length:0,l=o?Ni(t,[c,e.length]):Di(t,Ii(e,c)),m=W("text",{"large-emoji":Ba.test(e),"two-way":Fa.test(e),me:c,folded:s});function f({currentTarget:p}){let h=p.closest("article")?.querySelector("[aria-haspopup]");h instanceof HTMLElement&&h.focus({preventScroll:!0}),r(!0)}return a`
        <div class=${m} dir="auto" onFocusIn=${({target:p})=>s&&p.matches(":focus-visible")&&r(!0)}>${c>0&&a`<b>${ko(t)} </b>`}${l}</div>
        ${s&&a`<button class="link" onClick=${f}>${i.readMore}</button>`}
    `}function Fi(t){let{message:e,caption:o,original:n,originalCaption:r,isFirst:s,isTabStop:c,isExplainedBelow:l}=t,{timeline:m,isGroup:f,mayWrite:u,members:p,onShowOriginal:h}=t,{key:w,isOwn:y,replyTo:O,retracted:g,error:b}=e,{name:x,address:E}=_(e),F=f&&s&&!y,[D]=lt(e),q=At=>je(At,e,o),Et=()=>Ne(e);function ut(At){Mt()&&!At.target.closest("a, button, input, video")&&q(At)}return X(()=>a`
        <article
            class=${W("message",{own:y,first:s})}
            style=${D&&Zt(D)}
            data-key=${w}
            data-caption=${o?.key}
        >
            <${We} messages=${[e]} timeline=${m} />
            ${F&&a`<${rt} address=${E} name=${x} size="small" />`}
            <div class="message-body">
                <div class=${W("bubble",{"has-file":D})} onClick=${ut} ...${Se(q)}>
                    <bdi class=${F?"author":"unseen"} style=${Te(E??x)}>${x}</bdi>
                    <${kn} message=${e} />
                    ${e.isForwarded&&a`<small class="forwarded"><${P} name="Forward" />${i.forwarded}</small>`}
                    ${O&&a`
                        <button class="quote" onClick=${()=>h(e)}>
                            <${Ye} message=${n} caption=${r} reply=${e} />
                        </button>
                    `}
                    <${Ga} ...${{message:e,caption:o,timeline:m,isExplainedBelow:l}} />
                    <${Ua} message=${o??e} members=${p} />
                </div>
                <${On} parts=${[e,o]} />
                <${xo} message=${e} mayWrite=${u} />
                ${o&&a`<${xo} message=${o} mayWrite=${u} />`}
                ${b&&a`<${Ha} message=${e} />`}
            </div>
            ${!g&&a`
                <div class="message-tools">
                    ${u&&Oo(e,f)&&a`<${C} icon="Reply" label=${i.reply} tabindex="-1" onClick=${Et} />`}
                    <${st}
                        icon="Ellipsis"
                        label=${i.messageOptions}
                        tabindex=${c?0:-1}
                        onClick=${q}
                    />
                </div>
            `}
        </article>
    `,[e,o,n,r,D,f,s,c,l,u,p,x])}function Ga({message:t,caption:e,timeline:o,isExplainedBelow:n}){let{retracted:r,unsupported:s,invitesTo:c,file:l,text:m}=t;if($(d().people.blocked),t.call)return a`<${cr} message=${t} call=${t.call} />`;let f=c&&a`<p><button class="link" onClick=${()=>no(c)}>${i.openGroup}</button></p>`;if(r||s||t.acceptsInvitation||kt(t)||!(l||m)){let u=s==="call"?i.callHint:r?.reason;return a`
            <span class="notice">
                <${ne} message=${t} />
                ${u&&a`<small>${u}</small>`}
                ${s==="encrypted"&&!n&&a`<${vn} message=${t} />`}
            </span>
            ${f}
        `}return a`
        ${lt(t).map(u=>a`<${Ei} file=${u} message=${t} timeline=${o} />`)}
        ${[t,e].map(u=>u?.text&&a`<${Bi} message=${u} />`)}
        ${f}
    `}function Ua({message:t,members:e}){let{isEdited:o,isOwn:n,retracted:r,time:s,state:c}=t;return a`
        <span class="stamp">
            ${o&&!r&&a`<span>${i.edited}</span>`}
            <${Sn} message=${t} />
            <time>${Le(s)}</time>
            ${n&&(!r||c==="queued")&&a`<${_e} ...${gr(t,e)} />`}
        </span>
    `}function Ha({message:t}){let e=d().conversation(t.conversation),o={failed:i.notSent,unconfirmed:i.unconfirmed},n=async()=>await Xn(t)&&e.retry(t);return a`
        <div class="failure" role="alert">
            <p>
                <b>${o[t.state]??i.changeFailed}</b>
                <br />
                ${jt(t.error)}
            </p>
            <button class="link" onClick=${()=>T(n())}>${i.retry}</button>
            <button class="link" onClick=${()=>T(e.discard(t))}>${i.discard}</button>
        </div>
    `}var Wa=3e5,ja=1e3,Va=100,Ka=1.9,za=1.2;function Ko(t,{isOwn:e,nickname:o,sender:n,time:r}){return!t||Oe(t)||It(t.time)!==It(r)?!1:t.isOwn===e&&(e||t.nickname===o&&t.sender===n)&&r-t.time<Wa}function _i(t){if(!t?.file||t.text||t.replyTo||t.error||t.isForwarded||!t.encryption&&ee(t.conversation))return!1;let{file:e}=t;return lt(t).length===1&&(e.url?Ie(e):j(e)?.kind==="photo")}function qa(t){let e=[],o=1/0;for(let n of t)o>=Ka&&(e.push([]),o=0),e[e.length-1].push(n),o+=jn(n.file);return o<za?[...e.slice(0,-2),e.slice(-2).flat()]:e}function Xa(t,e){if(!e||e.error&&!t.error||!t.retracted&&!!e.encryption!=!!t.encryption)return;let o=t.retracted&&e.retracted?.by===t.retracted.by&&e.time-t.time<ja;return e.captionOf===t.key||o&&Ko(t,e)?e:void 0}function Gi(t,{start:e,end:o},n,r){let s=u=>{let[p,h]=[t[u-1],t[u]];return _i(h)&&_i(p)&&Ko(p,h)&&h.key!==n},c=e;for(;c>e-Va&&s(c);)c--;let l=t.slice(c,o).filter(u=>!u.retracted&&!Oe(u)).at(-1);function m(u,p,h,w){let y=u.replyTo?.key&&t.find(({key:O})=>O===u.replyTo?.key);return a`
            <${Fi}
                key=${u.key}
                originalCaption=${y&&Jt(y,t)?.text}
                isExplainedBelow=${yn(u,w)}
                isTabStop=${(h??u)===l}
                ...${{message:u,caption:h,original:y,isFirst:p,...r}}
            />
        `}let f=[];for(let u=c,p=c+1;u<o;u=p++){let[h,w]=[t[u-1],t[u]],{key:y,time:O,isOwn:g}=w;for(;p<o&&s(p);)p++;let b=t.slice(u,p),x=b.length===1?Xa(w,t[p]):void 0;x&&p++,(!h||It(h.time)!==It(O))&&f.push(a`<h3 key="day ${y}" class="day">${Qt(O)}</h3>`);let E=y===n||x?.key===n;E&&f.push(a`<h3 key="unread" class="unread-line">${i.unreadMessages}</h3>`);let F=E||!Ko(h,w);Oe(w)?f.push(a`<${Oi} key=${y} message=${w} />`):b.length===1?f.push(m(w,F,x,t[p])):f.push(a`
                <div key="album ${y}" class=${W("album",{own:g,first:F})}>
                    <${We} messages=${b} timeline=${r.timeline} />
                    ${r.isGroup&&F&&!g&&a`<${Qa} message=${w} />`}
                    ${qa(b).map(D=>a`<div class="album-row">${D.map(q=>m(q,!1))}</div>`)}
                </div>
            `)}return f}function Qa({message:t}){let{name:e,address:o}=_(t);return a`
        <${rt} address=${o} name=${e} size="small" />
        <bdi class="author" style=${Te(o??e)} aria-hidden="true">${e}</bdi>
    `}var Ya=20,Ja=xe(".select input, .message:not(:has(.select)) [aria-haspopup], .event button");async function Za(t,e){for(let o=0;o<Ya;o++){let n=t.get().messages.find(r=>r.key===e.key)?.replyTo?.key;if(n)return n;await t.loadOlder()}throw new at(i.originalMissing)}function tc(t,e){let o=$(t),n=()=>o.messages.filter(({ids:r})=>!r.stanza);return X(()=>e&&o.error?{...o,messages:n(),hasOlder:!1}:o,[o,e])}function Hi({summary:t,place:e,onShowNewest:o}){let{timeline:n,scroller:r,unread:s}=e,c=J(),l=tc(n,t.left);if(e.destination&&!l.isLoading){let D=ec(l.messages,e.destination);e.unfolded.add(D),r.goTo(D,!0),e.destination=void 0}let m=xi(e,t,l);e.seeksMention&&!s.isOpening&&(e.seeksMention=!1,h());let f=X(()=>({...m.state,messages:wi(m.state.messages)}),[m.state]),u=bi(n,f,r,m.markSeen);function p(){if(!s.isLineBelow(r.bottomKey))return o();r.goTo(s.line,!1),c()}function h(){let D=d().conversation(t.address),q=s.unseen.find(Et=>D.mentionsUser(Et));return q&&r.goTo(q.key,!0),!!q}function w(){f.hasNewer?vi(t.address):h()?c():p()}let y=B(null);function O(){for(let D of y.current?.getAnimations()??[])D.currentTime=0;u.onScroll()}let g=X(()=>D=>{T(Za(n,D).then(q=>r.goTo(q,!0))).then(c)},[]),{address:b,isGroup:x}=t,E=H(b).get(),F={timeline:n,isGroup:x,mayWrite:!xt(b),members:E,onShowOriginal:g};return a`
        <div class=${W("history",{"of-group":x})}>
            <div
                ref=${r.element}
                class="log"
                role="log"
                aria-live="off"
                aria-label=${i.messages}
                tabindex="0"
                onScroll=${O}
                onKeyDown=${Ja}
            >
                <div class="log-content">
                    ${f.hasOlder&&a`<${Ui} ...${u} />`}
                    <${oc} state=${f} left=${t.left} />
                    ${Gi(f.messages,u,s.line,F)}
                    ${E.length===1&&!t.left&&a`
                        <div class="first-steps"><${Fo} group=${b} /></div>
                    `}
                    ${f.hasNewer&&a`<${Ui} ...${u} />`}
                </div>
            </div>
            ${u.day&&a`<p ref=${y} class="day floating" aria-hidden="true">${u.day}</p>`}
            ${!r.isAtEnd&&a`
                ${t.mentioned&&a`
                    <div class="to-mention">
                        <${C} icon="AtSign" label=${i.toMention} onClick=${w} />
                    </div>
                `}
                <div class="to-newest">
                    ${t.unread>0&&a`<${_o} count=${t.unread} />`}
                    <${C} icon="ChevronDown" label=${i.toNewest} onClick=${p} />
                </div>
            `}
        </div>
    `}function ec(t,e){let o=t.filter(({time:r})=>r<=e.time).reverse();return(t.find(({key:r})=>r===e.key)??o.find(({text:r})=>r===e.text)??o[0])?.key??e.key}function Ui({hasFailed:t,retry:e}){return a`
        <div class="edge">
            ${t?a`<button class="button" onClick=${e}>${i.loadMore}</button>`:a`<${Y} />`}
        </div>
    `}function oc({state:{isLoading:t,error:e,messages:o},left:n}){let r=$(d().status).state==="offline";return t?r?a`<${V} icon="WifiOff" text=${i.historyOffline} />`:a`<${Y} />`:e?a`<${V} icon="Info" text=${n?i.membersOnly:i.noHistory} />`:o.length===0&&a`<${V} icon="MessageCircle" text=${i.sayHello} />`}var nc=1e3;function rc({address:t,isGroup:e,left:o}){let{state:n}=$(d().status);$(H(t)),v(()=>{if(!e||o||n!=="online")return;let r=0,s=()=>{r=0,gt(t).catch(console.warn)};s();let c=m=>{(m===t||H(t).get().some(u=>u.address===m))&&(r||=setTimeout(s,nc))},l=[d().groups.onMembers(c),d().people.onProfile(c)];return()=>{for(let m of l)m();clearTimeout(r)}},[e,o,n])}function ic(){let t=B(null),e=B(document.activeElement).current;return v(()=>(t.current?.contains(document.activeElement)||t.current?.focus(),()=>{!K.get().address&&e instanceof HTMLButtonElement&&e.focus({preventScroll:!0})}),[]),t}function Wi({summary:t,around:e}){let{address:o}=t,n=ki(o,e),{timeline:r,scroller:s}=n;$(d().people.blocked);let c=J(),l=ic();rc(t);function m(){if(r.get().hasNewer)return re(o),R(o);s.goToEnd(),c()}let f=xt(o),u={timeline:r,onShowNewest:m};return a`
        <section ref=${l} class="chat" tabindex="-1" aria-label=${ft(o,t.name)} onKeyDown=${Ir}>
            <${ur} timeline=${r}><${$i} summary=${t} /><//>
            <${ze} />
            <${to} />
            <${Hi} key=${n} summary=${t} place=${n} onShowNewest=${m} />
            ${f?a`<${sc} summary=${t} obstacle=${f} />`:a`<${qr} address=${o} ...${u} />`}
            <${Si} address=${o} />
        </section>
    `}function sc({summary:{address:t,mayRejoin:e},obstacle:o}){let n=(r,s)=>a`<button class="button" onClick=${()=>T(s(t))}>${r}</button>`;return a`
        <div class="read-only">
            <p role="status">${i[o]}</p>
            ${o==="youBlocked"&&n(i.unblock,Ae)}
            ${o==="notMember"&&e&&n(i.rejoin,r=>d().groups.join(r))}
        </div>
    `}var zo=()=>L(i.newChat,()=>a`<${ac} />`,"tall");function ac(){let[t,e]=k(""),{found:o,isLoading:n}=me(t.trim()),r=$(Ct);return a`
        <${yt} label=${i.nameOrUsername} value=${t} onChange=${e} autofocus=${!Mt()} />
        <div class="picker">
            ${!t&&a`
                <${A} icon="Users" label=${i.newGroup} onClick=${he} />
                <${A} icon="AtSign" label=${i.joinGroup} onClick=${Jr} />
                ${r&&a`<${A} icon="UserPlus" label=${i.invite} onClick=${()=>Ft()} />`}
            `}
            <${oe} people=${o} />
            ${t&&o.length===0&&a`<${yo} query=${t} isLoading=${n} onTry=${R} />`}
        </div>
    `}function mo(){return a`
        <div class="first-steps">
            <${A} icon="Search" label=${i.findPerson} onClick=${zo} />
            <${A} icon="Users" label=${i.newGroup} onClick=${he} />
            ${$(Ct)&&a`<${A} icon="UserPlus" label=${i.invite} onClick=${()=>Ft()} />`}
        </div>
    `}var qo="eiderSilent";var cc=[[660,0],[990,.09]],ji=.25,$t,Xo=-1/0,ie=()=>localStorage.getItem(qo)===null;function Vi(){ie()?localStorage.setItem(qo,"true"):localStorage.removeItem(qo),uo(),Qo()}function uo(){$t||!ie()||!globalThis.AudioContext||($t=new AudioContext,$t.resume().then(Ki,console.warn))}function Ki(){performance.now()-Xo>=2e3/2&&$t?.suspend().catch(console.warn)}function Qo(){if(!(!$t||!ie()||performance.now()-Xo<2e3)){Xo=performance.now(),$t.resume().catch(console.warn);for(let[t,e]of cc){let o=$t.currentTime+e,n=new OscillatorNode($t,{frequency:t}),r=new GainNode($t);r.gain.setValueAtTime(.12,o),r.gain.exponentialRampToValueAtTime(.001,o+ji),n.connect(r).connect($t.destination),n.start(o),n.stop(o+ji)}setTimeout(Ki,2e3)}}function zi(){let{groups:t,people:e}=d(),o=$(t.invitations),n=$(e.requests);return o.length+n.length===0?null:a`
        <ul aria-label=${i.requests}>
            ${o.map(r=>a`<${lc} key=${r.group} ...${r} />`)}
            ${n.map(r=>a`
                <li key=${r} class="request">
                    <div class="row"><${et} address=${r} detail=${S(i.wantsContact,{address:r})} /></div>
                    <${qi}
                        accept=${()=>e.add(r).then(()=>R(r))}
                        decline=${()=>e.remove(r)}
                    />
                </li>
            `)}
        </ul>
    `}function lc({group:t,name:e=i.group,from:o}){let{groups:n}=d(),r=S(i.invitedBy,{name:ft(o)});return a`
        <li class="request">
            <div class="row"><${et} name=${e} detail=${r} isGroup /></div>
            <${qi}
                accept=${()=>n.join(t).then(()=>ce(t))}
                decline=${()=>n.leave(t)}
            />
        </li>
    `}function qi({accept:t,decline:e}){return a`
        <div class="buttons">
            <button class="button" onClick=${()=>T(e())}>${i.decline}</button>
            <button class="button primary" onClick=${()=>T(t())}>${i.accept}</button>
        </div>
    `}var mc=8,uc=20,fc=xe("input, button.row");function pc(t){it(t,i.menu,[{icon:"Users",label:i.newGroup,run:he},Ct.get()&&{icon:"UserPlus",label:i.invite,run:Ft},{icon:"Smile",label:i.profile,run:ho},{icon:ie()?"BellOff":"Bell",label:ie()?i.soundOff:i.soundOn,run:Vi},{icon:"KeyRound",label:i.account,run:()=>open(Dn(),"_blank","noopener")},{icon:"LogOut",label:i.logOut,isDanger:!0,run:Bn}])}function Xi(){let[t,e]=k(""),{address:o}=d();return zt(t!=="",()=>e("")),a`
        <section class="sidebar" aria-label=${i.chats} onKeyDown=${fc}>
            <div class="bar">
                <button class="icon-button" aria-label=${i.profile} title=${i.profile} onClick=${ho}>
                    <${rt} address=${o} name=${ft(o)} size="small" />
                </button>
                <h2>${i.chats}</h2>
                <${C} icon="SquarePen" label=${i.newChat} onClick=${zo} />
                <${st} label=${i.menu} onClick=${pc} />
            </div>
            <${yt} label=${i.search} value=${t} onChange=${e} />
            <${ze} />
            <${to} />
            <${xn} />
            <div class="sidebar-content">
                ${t.trim()?a`<${mi} query=${t.trim()} onOpen=${()=>e("")} />`:a`<${dc} />`}
            </div>
            <${Pn} isDismissible />
        </section>
    `}function dc(){let[t,e]=k(!1),o=$(d().conversations),n=$(d().groups.invitations),r=o?.filter(l=>l.archived)??[];if(v(()=>e(!1),[r.length===0]),zt(t,()=>e(!1)),!o)return a`<${hc} />`;if(t)return a`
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
        <${zi} />
        <${ge} chats=${c} />
        ${o.length<mc&&a`<${$c} conversations=${o} />`}
    `}function $c({conversations:t}){let e=$(d().people.contacts);if(e.length+t.length===0)return a`<${V} icon="MessageCircle" text=${i.noChats}><${mo} /><//>`;let o=e.filter(n=>!t.some(({address:r})=>r===n.address));return a`<${oe} people=${o.slice(0,uc)} />`}function hc(){return a`
        <div class="skeleton" role="progressbar" aria-label=${i.loading}>
            ${Array.from({length:6},()=>a`
                    <div class="row">
                        <span class="avatar"></span>
                        <span class="row-text"></span>
                    </div>
                `)}
        </div>
    `}function Qi({muted:t,mentionsOnly:e},o,{hasFocus:n,isChatOpen:r,mayNotify:s}){if(!(t||e&&!o||n&&r))return!n&&s?"notification":"sound"}var Yi=t=>t.filter(({muted:e,mentioned:o})=>e&&o).length,fo=class{#t;find(e){let o=this.#t,n=e.flatMap(({reaction:s})=>s?.id??[]),r=e.filter(({reaction:s})=>s&&o&&!o.has(s.id));return this.#t=new Set([...[...o??[]].slice(-5e3),...n]),r}};var Ji=()=>globalThis.Notification?.permission==="granted"&&!!ot.get()?.isTrusted;async function Yo(t,e){document.hasFocus()||!Ji()||await Ln(async o=>{await o.showNotification(t,{icon:"icon.png",...e});for(let n of await o.getNotifications({tag:e.tag}))n.body!==e.body&&n.close()})}function Zi(t,e,o){let{address:n,name:r,isGroup:s}=t,c=Qi(t,e,{hasFocus:document.hasFocus(),isChatOpen:K.get().address===n,mayNotify:Ji()}),l={body:o,tag:n,renotify:!0,data:{jid:n,isRoom:s}};return c==="sound"&&Qo(),c==="notification"&&Yo(M(n,r),l).catch(console.warn),c}function gc(t){if(t.call&&Jn())return;let e=N(t.conversation),{text:o}=Dt(t),n=d().conversation(e.address).mentionsUser(t);Zi(e,n,e.isGroup?`${_(t).name}: ${o}`:o)}function wc(){let{conversations:t,isListCurrent:e}=d(),o=new fo;function n(){if(e.get())for(let s of o.find(t.get()??[])){if(s.unread>0&&!document.hasFocus())continue;let c=Ue(s);Zi(s,!1,c)==="sound"&&U(c)}}n();let r=[t.subscribe(n),e.subscribe(n)];return()=>r.forEach(s=>s())}function bc(){let{invitations:t}=d().groups,e=t.get();return t.subscribe(o=>{for(let{group:n,name:r,from:s}of o){if(e.some(m=>m.group===n&&m.name===r))continue;let c=S(i.invitedBy,{name:M(s)}),l=e.some(m=>m.group===n);Yo(r??i.group,{body:c,tag:n,silent:l}).catch(console.warn)}e=o})}function yc(){let{requests:t}=d().people,e=new Set(t.get());return t.subscribe(o=>{for(let n of o.filter(r=>!e.has(r))){e.add(n);let r=S(i.wantsContact,{address:n});Yo(M(n),{body:r,tag:`request ${n}`}).catch(console.warn)}})}function ts(){v(()=>d().onMessage(gc),[]),v(()=>d().onRetraction(e=>Ee(e).catch(console.warn)),[]),v(wc,[]),v(bc,[]),v(yc,[]);let{value:t}=Q(()=>navigator.permissions.query({name:"notifications"}),[]);I(window,"click",uo),I(window,"keypress",uo),I(t,"change",()=>Ce().catch(console.warn))}function es(){let t=$(d().conversations)??[],e=$(d().groups.invitations).length+$(d().people.requests).length,o=t.reduce((r,{muted:s,unread:c})=>r+(s?0:c),e),n=o+Yi(t);v(()=>(document.title=n>0?`(${n>99?"99+":n}) ${i.title}`:i.title,navigator.setAppBadge?.(o).catch(console.warn),()=>{document.title=i.title}),[o,n])}function dy(){let t=$(ot),[e]=nn(o=>reportError(o));return e?a`
            <main class="login">
                <h1 class="unseen">${i.title}</h1>
                <${V} icon="CircleAlert" text=${i.failed}>
                    <button class="button primary" onClick=${()=>location.reload()}>${i.retry}</button>
                <//>
            </main>
        `:a`
        <${t?vc:Lr} key=${t} />
        <${pn} />
    `}function vc(){let{address:t,around:e}=$(K);$(d().conversations),v(()=>d().people.onProfile(bn),[]),v(()=>{Tr()},[]),_n(),ts(),es(),se(Xr),se(Ce),I(window,"keydown",ln),I(window,"online",d().reconnect),I(window,"offline",Sr),I(document,"visibilitychange",()=>document.hidden||d().reconnect()),I(window,"beforeunload",s=>{!ot.get()?.isTrusted&&d().unsent.get().length>0&&s.preventDefault()});let o=B(!1),n=$(d().isListCurrent);($(d().status).state==="offline"||n)&&(o.current=!0);let r=o.current&&t&&N(t);return a`
        <${Zn} />
        <main class=${W("messenger",{"has-chat":r})}>
            <h1 class="unseen">${i.title}</h1>
            <${Xi} />
            ${r?a`<${Wi} key=${t} summary=${r} around=${e} />`:a`<${kc} />`}
            <${Gr} />
        </main>
    `}function kc(){let{address:t}=$(K);return!$(d().conversations)||t?a`<div class="welcome"><${Y} /></div>`:a`
        <div class="welcome">
            <img src="icon.svg" alt="" width="88" height="88" />
            <h2>${i.welcome}</h2>
            <p>${i.welcomeHint}</p>
            <${mo} />
            <small>${i.privacy}</small>
        </div>
    `}export{Nt as a,me as b,yo as c,ir as d,Be as e,ko as f,pe as g,Dt as h,He as i,lr as j,cs as k,ls as l,je as m,ms as n,Ke as o,Lo as p,Or as q,Cr as r,Yo as s,ou as t,dy as u};
