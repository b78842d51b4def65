import{$a as Mt,$b as Fn,$c as vo,Aa as cn,Ab as yn,Ac as V,Ba as ln,Bb as M,Bc as lt,Cb as ft,Cc as Zt,Da as Vt,Db as yt,Dc as zn,Ea as Tt,Eb as kn,Ec as Ne,Fa as i,Fb as xn,Fc as Kn,Gb as Sn,Gc as te,Ha as E,Hb as En,Ia as ke,Ib as On,Ic as ee,Ja as st,Jb as Cn,Ka as xe,Kb as An,Kc as Xn,La as jt,Lb as Tn,Lc as qn,Ma as G,Mb as Mn,Na as A,Nb as Ln,Oa as zt,Ob as Pn,Oc as oe,Pa as Kt,Pb as wo,Pc as Yn,Qa as mn,Qb as In,Ra as ht,Rb as Rn,Sa as Se,Sb as Ae,Sc as Qn,Ta as at,Tb as Te,Tc as Jn,Ua as W,Ub as Nn,Uc as Zn,Va as P,Vb as kt,Vc as tr,Wa as O,Wb as Me,Wc as rt,Xa as T,Xb as Le,Xc as it,Ya as Y,Yb as nt,Yc as De,Za as j,Zb as Dn,_a as Xt,_b as Bn,_c as er,ab as un,ac as et,ad as yo,bb as fn,bc as Pe,bd as or,ca as go,cb as Ee,cc as bo,cd as nr,db as Oe,dc as _n,dd as rr,ec as Un,ed as ir,fb as J,fc as H,ga as sn,gb as bt,gc as Lt,gd as sr,hb as ue,hc as gt,ia as x,ib as vt,ic as K,ja as Gt,jb as pn,jc as ct,ka as y,kb as z,kc as Yt,la as D,lb as R,lc as xt,ma as q,mb as fe,mc as _,na as an,nb as qt,nc as Gn,oa as a,oc as Pt,pa as U,pb as dn,pc as It,qa as Q,qb as $n,qc as Hn,ra as $,rb as hn,rc as Ie,sa as I,sb as L,sc as Qt,ta as Z,tb as tt,tc as Re,ua as Ht,ub as gn,uc as Wn,va as ot,vb as wn,vc as St,wa as d,wb as pe,wc as Vn,xa as me,xb as bn,xc as Rt,ya as B,yb as Ce,yc as Jt,za as Wt,zb as vn,zc as jn}from"./chunk-66I2LPDY.js";var Nt=Wt(()=>U(void 0)),Be=t=>Nt(t.conversation).set({kind:"reply",message:t}),Fe=t=>Nt(t.conversation).set({kind:"edit",message:t,text:t.text});var ko=250;function de(t){let{people:e,conversations:o}=d(),n=(o.get()??[]).filter(({isGroup:u,address:p})=>!u&&Kt(p)),{value:r=[],isLoading:s}=Z(()=>e.find(t),[t],t?ko:0),l=[...[...$(e.contacts),...n,...r].filter(({address:u,name:p})=>yt(`${M(u,p)} ${u.split("@")[0]}`,t)),...s?[]:r];Kt(ht(t))&&l.push({address:ht(t)});let m=new Map;for(let{address:u,name:p}of l)m.set(u,m.get(u)??p);let f=[...m].map(([u,p])=>({address:u,name:p}));return f.sort((u,p)=>M(u.address,u.name).localeCompare(M(p.address,p.name),Tt)),{found:f,isLoading:s}}function ne({people:t,onOpen:e}){return t.length===0?null:a`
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
    `}function xo({query:t,isLoading:e,onTry:o}){if(e)return a`<${Y} />`;let n=`${Se(ht(t))}@${mn(d().address)}`;return a`
        <${j} icon="Search" text=${t?i.nobodyFound:i.typeName}>
            ${Kt(n)&&a`
                <button type="button" class="button" onClick=${()=>o(n)}>
                    ${E(i.tryAddress,{address:n})}
                </button>
            `}
        <//>
    `}function ar(t,e){let o=d().people.contacts.get().filter(({address:r})=>!e.includes(r));return[...new Set(o.flatMap(({groups:r=[]})=>r))].filter(r=>yt(r,t.trim())).sort((r,s)=>r.localeCompare(s,Tt,{numeric:!0})).map(r=>({name:r,people:o.filter(({groups:s})=>s?.includes(r))})).filter(({people:r})=>r.length>1)}function cs({query:t,selected:e,excluded:o,onChange:n}){return ar(t,o).map(({name:r,people:s})=>{let c=e.filter(f=>!s.some(({address:u})=>u===f.address)),l=e.length-c.length===s.length,m=s.map(({address:f,name:u})=>({address:f,name:u}));return a`
            <label key="team ${r}" class="row">
                <${nt} name=${r} isGroup size="medium" />
                <span class="row-text">
                    <bdi class="name">${E(i.everybodyIn,{name:r})}</bdi>
                    <span class="detail">${E(i.peopleCount,{count:s.length})}</span>
                </span>
                <input type="checkbox" checked=${l} onChange=${()=>n(l?c:[...c,...m])} />
            </label>
        `})}function $e({selected:t,onChange:e,excluded:o=[],suggested:n=[],label:r=i.members,offersTeams:s}){let[c,l]=x(""),{found:m,isLoading:f}=de(c.trim()),u=n.filter(({address:g,name:b})=>yt(M(g,b),c.trim())),p=m.filter(g=>!u.some(({address:b})=>b===g.address)),h=[...u,...p].filter(({address:g})=>!o.includes(g)),w=g=>t.some(({address:b})=>b===g.address);function v(g){e(g),l("")}let k=g=>v(w(g)?t.filter(({address:b})=>b!==g.address):[...t,g]);return a`
        <${vt} label=${i.nameOrUsername} value=${c} onChange=${l} />
        <div class="picker" role="group" aria-label=${r}>
            ${s&&a`<${cs} ...${{query:c,selected:t,excluded:o}} onChange=${v} />`}
            ${h.map(g=>a`
                <label key=${g.address} class="row">
                    <${et} ...${g} detail=${g.isGroup?i.group:void 0} />
                    <input type="checkbox" checked=${w(g)} onChange=${()=>k(g)} />
                </label>
            `)}
            ${h.length===0&&!(s&&ar(c,o).length>0)&&a`<${xo} query=${c} isLoading=${f} onTry=${l} />`}
        </div>
        <div class="chips">
            ${t.map(g=>a`
                <button type="button" class="chip" onClick=${()=>k(g)}>
                    ${M(g.address,g.name)}
                    <${P} name="X" label=${i.remove} />
                </button>
            `)}
        </div>
    `}var So={mayBeOvertaken:!0,separateCaption:!0};function cr(t){let{retracted:e,unsupported:o,invitesTo:n,file:r,text:s}=t;return!e&&!o&&!n&&!t.acceptsInvitation&&!kt(t)&&!!(r?r.url:s)}function _e(t,e){let o=t.map(({message:n,caption:r=n})=>({...n,text:r.text,encryption:n.encryption??r.encryption}));L(i.forward,n=>a`<${ls} messages=${o} close=${n} onSent=${e} />`,"tall")}function ls({messages:t,close:e,onSent:o}){let n=q(()=>new Map,[]),[r,s]=x([]),l={suggested:d().conversations.get()?.filter(({address:f})=>!xt(f)&&f.includes("@")),excluded:d().people.blocked.get(),label:i.chats};async function m(){if(r.length===0)throw new st(i.chooseChat);for(let[f,{address:u}]of r.entries()){let p=t.find(({encryption:v})=>v),h=await tr(p??t[0],u);if(!h)return;let w={...So,mayBeOvertaken:t.length===1,...h};for(let v of t.slice(n.get(u)))await d().conversation(u).forward(v,w),n.set(u,(n.get(u)??0)+1);s(r.slice(f+1))}e(),o?.(),G(i.forwarded)}return a`
        <${J} action=${i.send} onSubmit=${m}>
            <${$e} selected=${r} onChange=${s} ...${l} />
            ${t.some(({file:f})=>f)&&a`<small>${i.locationForwarded}</small>`}
        <//>
    `}var lr=65e3,Ue=t=>t?{icon:"Video",text:i.videoCall}:{icon:"Phone",text:i.voiceCall};function mr({address:t}){if(!vo(t))return null;let e=[!1,!0].map(n=>{let{icon:r,text:s}=Ue(n);return{icon:r,label:s,run:()=>yo(t,n)}}),o=n=>rt(n,i.call,e);return a`
        ${e.map(({icon:n,label:r,run:s})=>a`<${O} icon=${n} label=${r} look="call-kind" onClick=${s} />`)}
        <${O} icon="Phone" label=${i.call} look="call-menu" aria-haspopup="menu" onClick=${o} />
    `}function ur({message:{conversation:t,isOwn:e,time:o},call:n}){let r=n.outcome?0:o+lr-Date.now(),s=Q();y(()=>{if(r<=0)return;let h=setTimeout(s,Math.min(r,lr));return()=>clearTimeout(h)});let c=n.outcome??(r>0?"ringing":"missed"),l=!e&&(c==="missed"||c==="busy"),{icon:m,text:f}=Ue(n.isVideo),u={ringing:"",missed:e?i.noAnswer:i.callMissed,busy:e?i.callBusy:i.callMissed,declined:i.callDeclined,failed:i.callFailed,answered:n.seconds===void 0?i.callAnswered:St(n.seconds)}[c],p=()=>yo(t,n.isVideo);return a`
        <div class=${W("call-row",{missed:l})}>
            <${P} name=${l?"PhoneMissed":m} />
            <p>${f} <small>${u}</small></p>
        </div>
        ${c!=="ringing"&&vo(t)&&a`<button class="link" onClick=${p}>${e?i.callAgain:i.callBack}</button>`}
    `}var he="/me ",ms={queued:{icon:"Clock",label:"waiting"},sent:{icon:"Check",label:"sent"},delivered:{icon:"CheckCheck",label:"delivered"},read:{icon:"CheckCheck",label:"read"},failed:{icon:"CircleAlert",label:"notSent"},unconfirmed:{icon:"CircleAlert",label:"unconfirmed"}},Eo=t=>t.isOwn?M(d().address):_(t).name;function ge(t){let e=V(t)?.kind;return e&&e!=="audio"?i[e]:t.name}function Dt(t){let{retracted:e,unsupported:o,invitesTo:n,file:r}=t,s=t.text.startsWith(he)?`${Eo(t)} ${t.text.slice(he.length)}`:t.text;return e?{icon:"Ban",text:e.by==="moderator"?i.removedByAdmin:i.deleted}:kt(t)?{icon:"Ban",text:i.youBlocked}:t.call?Ue(t.call.isVideo):o?{icon:o==="call"?"Phone":"Lock",text:i[o]}:t.acceptsInvitation?{icon:"UserPlus",text:i.invitationAccepted}:n?{icon:"Users",text:i.groupInvitation}:r?{icon:V(r)?.icon??"FileText",text:s||ge(r)}:s?{text:s}:{icon:"Info",text:i.unknownContent}}function re({message:t}){$(d().people.blocked);let{icon:e,text:o}=Dt(t);return a`
        ${e&&a`<${P} name=${e} />`}
        <bdi>${o.slice(0,300)}</bdi>
    `}function Ge({state:t,detail:e}){let{icon:o,label:n}=ms[t];return a`<span class="state ${t}"><${P} name=${o} label=${e??i[n]} /></span>`}function He(t,{address:e,isGroup:o}){return o?t.length>1?i.severalTyping:E(i.nameTyping,{name:Pt(e,t[0])}):i.typing}function We({address:t,name:e,reaction:o}){let{nickname:n,emojis:r=[]}=o??{},s=n?Pt(t,n):M(t,e);return E(i.reacted,{name:s,emoji:r.join("")})}var Ve=U(void 0),fr=()=>Ve.set(void 0);z.subscribe(fr);ot.subscribe(fr);function pr({conversation:t,key:e}){import("./bar-YGD3GAKV.js").then(o=>z.get().address===t&&Ve.set({keys:[e],loaded:o}),()=>G(i.unreachable))}function dr({timeline:t,children:e}){let o=$(Ve);return o?a`<${o.loaded.Bar} keys=${o.keys} timeline=${t} />`:e}function je(t){let e=$(Ve);return e&&a`<${e.loaded.Box} keys=${e.keys} ...${t} />`}var us=["👍","❤️","😂","😮","😢","🙏"],$r=({reactions:t})=>t.filter(({isOwn:e})=>e).map(({emoji:e})=>e);async function hr(t,e){let o=$r(t),n=o.includes(e)?o.filter(s=>s!==e):[...o,e],r=n.length>0?await Zn(t):{};r&&await A(d().conversation(t.conversation).setReactions(t,n,r))}function gr({message:t,close:e}){let o=$r(t),n=s=>hr(t,s);function r(s){De(s,(c,l)=>{l(),n(c)}),e()}return a`
        <div class="quick-reactions" role="group" aria-label=${i.react} onClick=${e}>
            ${us.map(s=>a`
                <button role="menuitemcheckbox" aria-checked=${o.includes(s)} onClick=${()=>n(s)}>
                    ${s}
                </button>
            `)}
            <${O} role="menuitem" icon="Plus" label=${i.moreEmoji} onClick=${r} />
        </div>
    `}function Oo({message:t,mayWrite:e}){return t.reactions.length===0?null:a`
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
    `}function wr(t,e){let{isGroup:o}=B(e);return t.map(n=>o?Pt(e,n):M(n)).join(", ")}function br(t,e){let o=e.map(({emoji:n,senders:r})=>a`
            <li class="row">
                ${n}
                <bdi>${wr(r,t)}</bdi>
            </li>
        `);L(i.reactions,()=>a`
            <ul>
                ${o}
            </ul>
        `)}function vr({state:t,readBy:e},o){if(!e||t!=="sent")return{state:t};let n=({address:r,nickname:s})=>e.some(c=>c.address?c.address===r:c.nickname===s);return o.length>0&&o.every(r=>ct(r)||n(r))?{state:"read"}:{state:"delivered",detail:E(i.readByCount,{count:e.length})}}function yr({conversation:t,readBy:e=[]}){let o=e.map(({address:n,nickname:r})=>a`
        <li class="row">
            <${et}
                address=${at(t)?n:void 0}
                name=${r&&Pt(t,r)}
            />
        </li>
    `);L(i.readers,()=>a`<ul>${o}</ul>`)}function Co({isOwn:t,retracted:e,unsupported:o,state:n,file:r,moreFiles:s,text:c}){return t&&!e&&!o&&!s&&n!=="failed"&&(!r||!!(r.url&&c))}function Ao({retracted:t,state:e,ids:o},n){return!t&&e!=="failed"&&!!(n?o.stanza:o.origin??o.id)}function fs(t){L(i.report,e=>{async function o({reason:n,includesText:r}){await d().people.report(t,n,{includesText:!!r}),e(),G(i.reported)}return a`
            <${J} action=${i.report} isDanger onCancel=${e} onSubmit=${o}>
                <p>${i.reportQuestion}</p>
                <label class="choice">
                    <input type="radio" name="reason" value="abuse" defaultChecked />
                    ${i.abuse}
                </label>
                <label class="choice">
                    <input type="radio" name="reason" value="spam" />
                    ${i.spam}
                </label>
                <${In} message=${t} />
            <//>
        `})}var ps=({conversation:t,isOwn:e})=>!B(t).left&&!!(e||Lt(t).get()?.mayModerate);async function ds(t){for(let e of t)await(e.isOwn?d().conversation(e.conversation).retract(e):d().groups.moderate(e))}function ze(t,e,o,n){let{conversation:r,isOwn:s,retracted:c}=e;if(c)return;let{isGroup:l}=B(r),{file:m=lt(e)[0],hasReactions:f=!0}=n??{},u=o?[e,o]:[e],p=o??e,h=kt(e)?"":p.text,w=f?u.flatMap(S=>S.reactions):[],v=_(e).address??"",k=!xt(r),g=k&&Ao(e,l),b=[g&&{icon:"Reply",label:i.reply,run:()=>Be(e)},cr(e)&&{icon:"Forward",label:i.forward,run:()=>_e([{message:e,caption:o}])},n?{icon:"Search",label:i.showInChat,run:()=>R(r,{...e})}:{icon:"Check",label:i.select,run:()=>pr(e)},w.length>0&&{icon:"Smile",label:i.reactions,run:()=>br(r,w)},s&&!!e.readBy&&{icon:"CheckCheck",label:i.readers,run:()=>yr(e)},h!==""&&{icon:"Copy",label:i.copy,run:()=>zt(h)},Xn(m)&&{icon:"Image",label:i.copyPhoto,run:()=>qn(m)},!!m?.url&&{icon:"Download",label:i.download,run:()=>ee(m)},k&&Co(p)&&{icon:"Pencil",label:i.edit,run:()=>Fe(p)},l&&!s&&v!==""&&{icon:"MessageCircle",label:i.writePrivately,run:()=>R(v)},ps(e)&&{icon:"Trash2",label:i.delete,isDanger:!0,run:()=>tt(i.deleteForAll,i.deleteHint,()=>ds(u))},!s&&{icon:"Flag",label:i.report,isDanger:!0,run:()=>fs(p)}];rt(t,i.messageOptions,b,S=>g&&f&&a`<${gr} message=${e} close=${S} />`)}var $s=/[\x88ˆ]%\0[\x04\r]\0\0\0\x01|%[\x88ˆ][\x04\r]\0\x01\0\0\0/,hs=/GPSLatitude|ISO6709|CMT4II\*|freeGPS |[+-]\d\d\.\d{3,}[+-]\d{3}\.\d{3,}([+-][\d.]+)?\//,gs=/\.(7z|rar|tar\.\w+|tgz)$/i,ws=/PK\x01\x02[^]{42}[^\0]{1,1000}?\.(dng|hei[cf]|jpe?g|mov|mp4)/i;var se=t=>new TextDecoder("latin1").decode(t),ie=async(t,e,o)=>se(await t.slice(e,o).arrayBuffer());async function kr(t){for(let e=0;e<t.size;e+=4e6){let o=await ie(t,e,e+4e6+100);if($s.test(o)||hs.test(o))return!0}return!1}async function xr(t){return gs.test(t.name)?!0:await ie(t,0,2)==="PK"&&ws.test(await ie(t,-4e6))}var To=255,bs=216,vs=217,Sr=224,ys=/^(JFIF|ICC_PROFILE|Adobe)/,ks=/^Exif[^]*?(?:\x01\x12\0\x03\0\0\0\x01\0|\x12\x01\x03\0\x01\0\0\0)([\x01-\x08])/,xs=t=>[new Uint8Array([To,Sr+1,0,34]),`Exif\0\0MM\0*\0\0\0\b\0\0\0\0\0\0${t}\0\0\0\0\0\0`];function Er(t){let e=[],o=0;for(let n=t[1]===bs?2:-1;n>=0;n=t.indexOf(To,n)){let r=t[n+1];if(r===vs)return new Blob([...e,t.subarray(o,n+2)],{type:"image/jpeg"});let s=r>1&&r!==To&&(r&248)!==208,c=s?n+2+t[n+2]*256+t[n+3]:n+1;if(!(c<=t.length))break;let l=s&&r>=Sr&&se(t.subarray(n+4,c));if(l!==!1&&!ys.test(l)){let m=ks.exec(l)?.[1];e.push(t.subarray(o,n),...m?xs(m):[]),o=c}n=c}throw new Error("The photo is damaged.")}var Mo=/\.(avif|bmp|gif|hei[cf]|jfif|jpe?g|png|webp)$/i,Ss=/Exif|eXIf|EXIF|exif|adobe\.xmp|Raw profile|Photoshop 3\.0/,Es=/^.PNG[^]*acTL|^RIFF[^]*ANIM/,Or=3e6,Os=1e6,Lo=t=>Mo.test(t.name)||t.type==="image/jpeg",Po=async t=>Ss.test(await t.text());async function Cs(t){let e=new Uint8Array(await t.arrayBuffer()),o=new DataView(e.buffer);for(let n=12;n+8<e.length;){let r=String.fromCharCode(...e.subarray(n,n+4)),s=o.getUint32(n+4,!0);r==="VP8X"&&(e[n+8]&=-13),(r==="EXIF"||r==="XMP ")&&e.fill(0,n+8,n+8+s).set(new TextEncoder().encode("JUNK"),n),n+=8+s+s%2}return new Blob([e],{type:"image/webp"})}function As(t){let{data:e}=t.getImageData(0,0,t.canvas.width,t.canvas.height);for(let o=3;o<e.length;o+=4)if(e[o]<255)return!0;return!1}async function Ts(t,e){let o=Math.min(1,Math.sqrt(Or/(t.width*t.height))),[n,r]=[t.width,t.height].map(f=>Math.max(1,Math.round(f*o))),s=Bn(n,r);s.drawImage(t,0,0,n,r);let c=e.type!=="image/jpeg"&&As(s),l=await Fn(s,c?"image/png":"image/jpeg");return{name:l.type===e.type&&Mo.test(e.name)?e.name:e.name.replace(Mo,"")+(c?".png":".jpg"),blob:l,width:n,height:r}}async function Cr(t){let e=await Dn(t),o={name:t.name,blob:t,width:e.width,height:e.height},n=await t.slice(0,256).text(),r=Es.test(n),s=e.width*e.height<=Or&&t.size<=Os,c=/\.(gif|jpe?g|png|webp)$/i.test(t.name);if(n.startsWith("GIF8"))return o;if(r&&n.startsWith("RIFF"))return{...o,blob:await Cs(t)};if((r||s)&&c&&!await Po(t))return o;try{return{...await Ts(e,t),original:o}}catch(l){if(t.type!=="image/jpeg")throw l;let m=new Uint8Array(await t.arrayBuffer());return{...o,blob:Er(m),original:o}}}var Ms=/\.(3gp|avi|flv|m2ts|m4v|mov|mp4|mpe?g|mts|ogv|wmv)$/i,Ls=/^.{4}ftyp(avi[fs]|crx |hei[cmsx]|hev[cx]|mif1|msf1)/s,Ps=/^\0.{3}(ftyp|free|mdat|moov|skip|wide)/s,Is=/ftyp|styp|moov|mdat|moof|mfra|sidx|ssix|mvhd|trak|mvex|iods|pssh/,Rs=/udta|meta|uuid|free|skip/,Ns=/©xyz|loci|location|GPSL/,Ds=/vide|soun|auxv|pict|tmcd/,Io=1e5,Ro=16,Bs=440786851,Fs=408125543,_s=307544935,Us=[236,1],Xe=async(t,e,o)=>new DataView(await t.slice(e,o).arrayBuffer());async function ae(t,e={content:0,end:t.size}){let o=[];for(let n=e.content;n+8<=e.end;){let r=await Xe(t,n,n+Ro),s=r.getUint32(0),c=n+(s===1?16:8),l=s===1?Number(r.getBigUint64(8)):s||e.end-n,m=n+l;if(m<c||m>e.end||o.length===Io){if(o.at(-1)?.type==="moov"&&o.some(({type:f})=>f==="mdat"))return[...o,{type:"free",start:n,content:n+8,end:e.end}];throw new Error("The video is damaged.")}o.push({type:se(r.buffer.slice(4,8)),start:n,content:c,end:m}),n=m}return o}function Bt(t,e){let o=t.find(({type:n})=>e.includes(n));if(!o)throw new Error(`The video lacks the box ${e}.`);return o}var Ke=({start:t,content:e,end:o})=>[{start:t+4,end:t+8,prefix:new TextEncoder().encode("free")},{start:e,end:o}];async function Gs(t,e){let o=await ae(t,Bt(await ae(t,Bt(e,"minf")),"stbl")),n=["stsz","stsc","stco co64"].map(f=>Bt(o,f)),[r,s,c]=await Promise.all(n.map(({content:f,end:u})=>Xe(t,f,u))),l=r.getUint32(4),m=[];for(let f=0,u=0,p=0;f<c.getUint32(4);f++){u+1<s.getUint32(4)&&s.getUint32(20+12*u)===f+1&&u++;let h=s.getUint32(12+12*u),w=n[2].type==="stco"?c.getUint32(8+4*f):Number(c.getBigUint64(8+8*f)),v=w+h*l;for(let k=l?0:h;k>0;k--)v+=r.getUint32(12+4*p++);m.push({start:w,end:v})}return m}async function Hs(t,e){let o=await ae(t,e),n=await ae(t,Bt(o,"mdia")),{content:r}=Bt(n,"hdlr"),s=[...o,...n].filter(({type:c})=>Rs.test(c));return{box:e,media:n,metadata:s,kind:await ie(t,r+8,r+12)}}async function Ws(t){let e=await ae(t),o=await ae(t,Bt(e,"moov"));Bt(o,"mvhd");let n=await Promise.all(o.filter(({type:c})=>c==="trak").map(c=>Hs(t,c))),r=[...e,...o].filter(({type:c})=>!Is.test(c));if(!n.some(({kind:c})=>c==="vide")){let c=[];for(let l of[...r,...n.flatMap(({metadata:m})=>m)])Ns.test(await ie(t,l.start,l.end))&&c.push(...Ke(l));return c}let s=[r.flatMap(Ke)];for(let{box:c,media:l,metadata:m,kind:f}of n)if(Ds.test(f))s.push(m.flatMap(Ke));else{if(e.some(({type:u})=>u==="moof"))throw new Error("The data of a track is spread over fragments.");s.push(Ke(c),await Gs(t,l))}return s.flat()}async function Vs(t){let e=[];for(let o=0,n=0;o<t.size&&n<Io;n++){let r=await Xe(t,o,o+Ro),s=Math.clz32(r.getUint8(0))-23,c=Math.clz32(r.getUint8(s))-23,l=r.getUint8(s)&255>>c;for(let u=1;u<c;u++)l=l*256+r.getUint8(s+u);let m=s===4&&r.getUint32(0),f=o+s+c;if(m===_s&&l>9){let u=new Uint8Array(9);new DataView(u.buffer).setUint32(5,l-9),u.set(Us),e.push({start:f,end:f+l,prefix:u})}o=m===Fs?f:f+l}return e}function js(t,e){let o=[],n=0;for(let{start:r,end:s,prefix:c=[]}of e.sort((l,m)=>l.start-m.start)){if(r<n||s>t.size)throw new Error("The video is damaged.");let l=new Uint8Array(s-r);l.set([...c]),o.push(t.slice(n,r),l),n=s}return new Blob([...o,t.slice(n)],{type:t.type})}async function Ar(t){let e=await Xe(t,0,Ro),o=se(e.buffer),n=[];if(Ps.test(o)&&!Ls.test(o))n=await Ws(t);else if(o.length>4&&e.getUint32(0)===Bs)n=await Vs(t);else if(Ms.test(t.name))throw new Error("The format is unknown.");if(n.length>Io)throw new Error("The video has too many parts.");return n.length>0?js(t,n):t}var zs=3e3,wt=Wt(()=>U({files:[],preparations:0,wantsOriginals:!1,refusals:[]}));function pt(t,e){let o=wt(t);o.set({...o.get(),...e(o.get())})}var we=(t,e)=>pt(t,({files:o})=>({files:[...o,e]}));function Tr(t){let{files:e,wantsOriginals:o}=wt(t).get();return pt(t,()=>({files:[],wantsOriginals:!1,refusals:[]})),e.map(n=>o&&n.original?{...n.original,warning:"locationKept"}:n)}async function Ks(t){let e=Object.assign(document.createElement("video"),{preload:"metadata",src:URL.createObjectURL(t)});return await new Promise(o=>{e.onloadedmetadata=e.onerror=o,setTimeout(o,zs)}),URL.revokeObjectURL(e.src),{width:e.videoWidth,height:e.videoHeight}}async function Xs(t){try{return await Cr(t)}catch{let e=await Po(t)?"locationKept":void 0;return{name:t.name,blob:t,warning:e}}}async function qs(t){let e=V(t)?.kind==="video"&&await Ks(t),o={name:t.name,blob:t,...e};if(await xr(t))return{...o,warning:"locationInside"};try{let n=await Ar(t);return n===t?o:{...o,blob:n,original:o}}catch{return{...o,warning:"locationKept"}}}async function Ys(t){let e=d().maxFileBytes()??1/0;function o({size:r}){if(r>0&&r<=e)return;let s=r>0?i.fileTooLarge:i.fileEmpty;throw new st(E(s,{name:t.name,size:ke(e)}))}Lo(t)||o(t);let n=await(Lo(t)?Xs(t):qs(t));return o(n.blob),!n.warning&&await kr(n.blob)&&(n.warning="locationKept"),n}async function qe(t,e,o=[]){let n=r=>pt(t,({refusals:s})=>({refusals:[...s,r]}));pt(t,({preparations:r})=>({preparations:r+1,refusals:[]}));for(let r of e){let{name:s}=r;try{o.includes(s)?n(E(i.isFolder,{name:s})):we(t,await Ys(r))}catch(c){let l=c instanceof st;n(l?c.message:E(i.fileUnreadable,{name:s}))}}pt(t,({preparations:r})=>({preparations:r-1}))}var No=U(!1);function Mr(){let t=()=>No.set(!1);No.set(!0),d().reconnect(),d().ping().then(t,t)}function Do(){let{state:t}=$(d().status);return $(No)||t==="offline"}function Ye(){let t=Do();return a`
        <div class="connection" role="status">
            ${t&&a`
                <div class="note warning">
                    <${P} name="WifiOff" />
                    <p>${i.offline}</p>
                    <button class="link" onClick=${d().reconnect}>${i.reconnect}</button>
                </div>
            `}
        </div>
    `}var Qs=Wt(()=>U([]));function Bo(t){try{return new URL(t.replace(/^aesgcm:/i,"https:")).host}catch{return t}}function Lr(t,e){let o=Qs(t),n=Bo(e);return{site:n,isAllowed:$(o).includes(n)||Vt(e),allow:()=>o.set([...new Set([...o.get(),n])])}}function Qe(t){let[e,o]=x("");return Gt(()=>{if(!t)return;let n=t.replace(/^aesgcm:/i,"https:").split("#")[0];fetch(n,{method:"HEAD",credentials:"omit"}).then(({status:r})=>[404,410].includes(r)&&o(t),()=>{})},[t]),e===t}var Js=t=>new Promise(e=>{let o=t.subscribe(({isLoading:n})=>n||e(o()))}),Je=class{shown=U(void 0);#t;#e;#s;#n;#o;#r=()=>{};constructor(e,o){this.#t=e,this.#e=e.files,this.#s=o,this.#o=(e.chat??e.files)?.subscribe(()=>this.#c()),this.#c()}async move(e){let o=this.#n=Symbol();try{for(;this.#n===o&&this.#m(e)&&(this.#c(),!!await this.#u(e)););let n=this.#n===o&&this.#l(e);n&&(this.#s={key:n.message.key,url:n.file.url})}finally{this.#n===o&&(this.#n=void 0),this.#c()}}close(){this.#n=void 0,this.#o?.(),this.#r()}#i(e){let o=e?.get().messages.flatMap(c=>this.#t.viewableIn(c).map(l=>({message:c,file:l}))),{key:n,url:r}=this.#s,s=o?.findIndex(c=>c.message.key===n&&c.file.url===r);if(!(!e||!o||s===void 0||s<0))return{...e.get(),all:o,index:s}}#a(){return this.#i(this.#e)??this.#i(this.#t.chat)}#l(e){let o=this.#a();return o?.all[o.index+e]}#m(e){return!!(this.#a()?.[e<0?"hasOlder":"hasNewer"]&&!this.#l(e))}async#u(e){if(this.#e&&this.#i(this.#e))return await(e<0?this.#e.loadOlder():this.#e.loadNewer()),!0;let o=this.#e?.get().isLoading?this.#e:this.#f();if(!o)return!1;await Js(o);let{error:n}=o.get();if(n)throw n;return!!this.#i(o)}#f(){let e=this.shown.get();if(!e)return;this.#r();let o=this.#e=this.#t.openFiles(e.message),n=o.subscribe(()=>this.#c());return this.#r=()=>{n(),o.close()},o}#c(){let e=this.#i(this.#t.chat),o=e??this.#i(this.#e),n=r=>!!this.#l(r)||this.#m(r);this.shown.set(o&&{...o.all[o.index],messages:o.messages,hasReactions:!!e,hasPrevious:n(-1),hasNext:n(1),isSeeking:!!this.#n})}};var Zs=4,ta=50,ea=t=>d().conversation(t.conversation).timeline({around:t,onlyFiles:!0}),oa=t=>lt(t).filter(e=>e.url&&zn(e));function Pr(t,e){dn({label:i.photo,look:"dialog viewer",content:o=>a`<${na} timelines=${t} first=${e} close=${o} />`})}function na({timelines:t,first:e,close:o}){let n=q(()=>new Je({...t,openFiles:ea,viewableIn:oa},e),[]),r=$(n.shown),[s,c]=x(1),l=D(null),m=S=>A(n.move(S));if(y(()=>()=>n.close(),[]),y(()=>r?c(1):o(),[r?.message.key,r?.file.url]),y(()=>r&&Nt(r.message.conversation).subscribe(S=>S&&o()),[]),I(window,"keydown",S=>{let C={ArrowLeft:-1,ArrowRight:1}[S.key],F=l.current?.parentElement===[...document.querySelectorAll("dialog")].at(-1);C&&F&&s===1&&!Ir(S)&&m(C)}),!r)return null;let{message:f,file:u,hasPrevious:p,hasNext:h}=r,w=Zt(f,r.messages),{text:v}=w??f,k=V(u)?.kind==="photo",g=S=>ze(S,f,w,r),b=(S,C)=>({"aria-disabled":!S,onClick:()=>S&&C()});return a`
        <div ref=${l} class="bar">
            <h2 class="row-text">
                <bdi class="name">${_(f).name}</bdi>
                <span class="detail">${Qt(f.time)}, ${Ie(f.time)}</span>
            </h2>
            ${r.isSeeking&&a`<${Y} />`}
            <${O} icon="Forward" label=${i.forward} onClick=${()=>_e([{message:f,caption:w}])} />
            <${O} icon="Download" label=${i.download} onClick=${()=>A(ee(u))} />
            <${it} label=${i.messageOptions} onClick=${g} />
            <${O} icon="X" label=${i.close} autofocus onClick=${o} />
        </div>
        <${ia} key=${u.url} zoom=${s} onZoom=${k?c:void 0} onMove=${m}>
            <${ra} ...${r} isRequested=${u.url===e.url} />
        <//>
        ${v&&a`<p class="viewer-caption" dir="auto">${v.slice(0,300)}</p>`}
        <div class="bar viewer-tools">
            <${O} icon="ChevronLeft" label=${i.previousPhoto} ...${b(p,()=>m(-1))} />
            <${O} icon="ZoomOut" label=${i.zoomOut} ...${b(s>1,()=>c(s/2))} />
            <${O} icon="ZoomIn" label=${i.zoomIn} ...${b(k&&s<Zs,()=>c(s*2))} />
            <${O} icon="ChevronRight" label=${i.nextPhoto} ...${b(h,()=>m(1))} />
        </div>
    `}var Ir=({target:t})=>t instanceof HTMLVideoElement;function ra({message:t,file:e,isRequested:o}){let{url:n=""}=e,r=V(e)?.kind==="video",{site:s,isAllowed:c,allow:l}=Lr(t.conversation,n),[m,f]=x(o||!(r&&Rt(n))),[u,p]=x(!1),h=()=>p(!0),w=m&&(c||o),v=Jt(w?n:void 0,h),k=Qe(u?n:void 0);if(u)return a`<${j} icon="CircleAlert" text=${k?i.fileGone:i.cannotShow} />`;if(!w){let g=()=>{l(),f(!0)};return a`
            <${j} icon=${r?"Video":"Image"} text=${e.name}>
                <button class="button" onClick=${g}>${c?i.play:E(i.loadFrom,{site:s})}</button>
            <//>
        `}return v?r?a`<video src=${v} aria-label=${i.video} controls playsinline preload="metadata" onError=${h} />`:a`<img src=${v} alt=${e.name} draggable=${!1} onError=${h} />`:a`<${Y} />`}function ia({zoom:t,onZoom:e,onMove:o,children:n}){let r=D(null),s=D(0),c=r.current,l=c&&{x:(c.scrollLeft+c.clientWidth/2)/c.scrollWidth,y:(c.scrollTop+c.clientHeight/2)/c.scrollHeight};y(()=>{let u=r.current;!u||!l||u.scrollTo(l.x*u.scrollWidth-u.clientWidth/2,l.y*u.scrollHeight-u.clientHeight/2)},[t]);function m({pointerType:u,buttons:p,movementX:h,movementY:w}){u==="mouse"&&p===1&&r.current?.scrollBy(-h,-w)}function f(u){let{clientX:p,isPrimary:h}=u;if(Ir(u))return;let w=s.current-p,v=(window.visualViewport?.scale??1)>1.01;h&&t===1&&!v&&Math.abs(w)>ta&&o(Math.sign(w))}return a`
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
    `}var be=new URLSearchParams(location.hash.slice(1));function Rr(){navigator.serviceWorker?.register("share-worker.js",{scope:"share"}).catch(console.warn)}function Tu(){matchMedia("(display-mode: standalone)").matches||be.has("share")?Rr():addEventListener("appinstalled",Rr)}async function Nr(){let t=be.get("invitation"),e=be.get("group")??"",o=be.has("share");be=new URLSearchParams;let n=o||await globalThis.caches?.has("share").catch(()=>!1);try{t?(await import("./received-invitation-XQFJDKOZ.js")).showReceivedInvitation({uri:t,group:e}):n&&await(await import("./received-share-U4VXLS6O.js")).showReceivedShare()}catch{G(i.unreachable)}}function Dr(t){return new Promise((e,o)=>{let n=()=>o(new st(""));L(i.captcha,r=>a`<${sa} picture=${t} onAnswer=${e} onGone=${n} close=${r} />`)})}function sa({picture:t,onAnswer:e,onGone:o,close:n}){let r=Ht(t);y(()=>o,[]);async function s({answer:c}){e(c.trim()),n()}return a`
        <${J} action=${i.createAccount} onCancel=${n} onSubmit=${s}>
            <img src=${r} alt=${i.captcha} />
            <${bt} label=${i.captchaAnswer} name="answer" autocomplete="off" autocapitalize="none" autofocus />
        <//>
    `}var aa={invalid:"wrongLogin","not-authorized":"wrongLogin","host-unknown":"wrongLogin","account-disabled":"accountDisabled","temporary-auth-failure":"loginLater","policy-violation":"loginLater"},ca={conflict:"nameTaken",invalid:"badUsername","jid-malformed":"badUsername","not-acceptable":"weakPassword"};async function la(t,e){let o=!1,n=r=>(o=!0,Dr(r));try{await sn({url:ln,address:t,password:e,solveCaptcha:n})}catch(r){throw o&&xe(r)==="not-acceptable"?new st(i.captchaRefused):r}}function Br(){let[t,e]=x(!1),o=$(nr),{domain:n,registration:r,sign_in:s}=cn;async function c({name:l,username:m,password:f}){let u=m.includes("@")?m.trim():`${t?m.trim():Se(m)}@${n}`;t&&await la(u,f),await sr(u,f),l?.trim()&&await A(d().people.setProfile({name:l.trim()}))}return a`
        <main class="login">
            <div class="login-card">
                <img src="icon.svg" alt="" width="64" height="64" />
                <h1>${n??i.title}</h1>
                ${o&&a`<p class="note" role="status">${i.loginEnded}</p>`}
                ${s&&a`<a class="button primary" href=${s}>${i.signIn}</a>`}
                <${J}
                    key=${t}
                    action=${t?i.createAccount:i.logIn}
                    errors=${t?ca:aa}
                    onSubmit=${c}
                >
                    ${t&&a`<${ue} label=${i.yourName} autocomplete="name" required=${!1} />`}
                    <${bt}
                        label=${i.username}
                        name="username"
                        autocomplete="username"
                        autocapitalize="none"
                        defaultValue=${o}
                    />
                    <${ma} isNew=${t} />
                    <${ua} />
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
    `}function ma({isNew:t}){let[e,o]=x(!1);return a`
        <div class="password">
            <${bt}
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
    `}function ua(){let t=({target:e})=>ir(e.checked);return a`
        <div class="trust">
            <input id="trust" type="checkbox" aria-describedby="trust-hint" defaultChecked=${rr()} onChange=${t} />
            <label for="trust">${i.trusted}</label>
            <small id="trust-hint">${i.trustedHint}</small>
        </div>
    `}var fa="textarea, select, input:not([type=checkbox], [type=radio], [type=range])",pa="video, .voice *";function da({key:t,ctrlKey:e,altKey:o,metaKey:n},r){return n||e&&!o?t==="v":t===" "?!r:[...t].length===1||["Backspace","Dead","Process"].includes(t)}function Fr(t){let e=D(!0);I(window,"pointerdown",()=>e.current=!1),I(window,"keydown",o=>{if(!(o instanceof KeyboardEvent)||!(o.target instanceof Element)||((o.key==="Tab"||o.key.startsWith("Arrow"))&&(e.current=!0),o.target.matches(fa)||document.querySelector("dialog[open]")))return;let n=e.current||o.target.matches(pa);!o.defaultPrevented&&da(o,n)&&t.current?.focus()})}function _r({key:t,currentTarget:e,target:o}){if(t!=="Tab")return;let n=c=>c?.closest("[data-key]"),r=n(o)??n(e.querySelector('[data-key] [tabindex="0"]')),s=[...e.querySelectorAll("[data-key]")].filter(c=>c!==r);for(let c of s)c.setAttribute("inert","");setTimeout(()=>s.forEach(c=>c.removeAttribute("inert")))}var Ze=U({});function Ur(t,e){if(V(e)?.kind!=="photo")return;Ze.set({...Ze.get(),[t]:e});let o=d().unsent.subscribe(n=>{n.length>0||(Ze.set({}),o())})}var Gr=t=>$(Ze)[t];function Hr({photo:t,children:e}){return a`
        <div class="frame" style=${te(t)}>
            <img src=${Ht(t.blob)} alt=${t.name} />
            ${e}
        </div>
    `}function to({message:t,caption:e,reply:o,title:n}){let r=o?.replyTo;$(d().people.blocked);let s=t&&lt(t).find(Ne),c=t&&{...t,text:e||t.text},l=r?.isRetracted?i.deleted:r?.text||"…";return a`
        <span class="row-text">
            <bdi class="name">${n||(t?_(t).name:o&&Gn(o)||i.earlierMessage)}</bdi>
            <span class="detail">${c?a`<${re} message=${c} />`:l}</span>
        </span>
        ${s&&a`<${jn} loading="lazy" link=${s.url} alt="" />`}
    `}function Wr(t){y(()=>()=>t.setTyping(!1),[]);function e(o){t.setDraft(o).catch(console.warn),t.setTyping(o!=="")}return[$(t.draft),e]}var Fo=[1,1.5,2],oo=U(1),dt=U(void 0),Et={current:null};function Vr(t){let e=Et.current;return e&&dt.get()?.track.url!==t.url&&(e.src=t.url,dt.set({track:t,paused:!0,seconds:0})),e}function _o(t){let e=Vr(t);e?.paused?e.play().catch(console.warn):e?.pause()}function jr(t,e){let o=Vr(t);o&&(o.currentTime=e),eo()}function Ft(){dt.set(void 0),Et.current?.removeAttribute("src"),Et.current?.load()}function eo(){let[t,e]=[Et.current,dt.get()?.track];t&&e&&dt.set({track:e,paused:t.paused,seconds:t.currentTime})}function zr(){let t=$(dt)?.track.origin,e=$(oo);return Jt(t?.file.url),y(()=>Ft,[]),y(()=>{Et.current&&(Et.current.playbackRate=Et.current.defaultPlaybackRate=e)},[e]),y(()=>t?.timeline.subscribe(({messages:n})=>{n.find(({key:r})=>r===t.message.key)?.retracted&&Ft()}),[t]),a`<audio ref=${Et} class="player" ...${{onPlay:eo,onPause:eo,onTimeUpdate:eo,onEnded:Ft,onError:Ft}}></audio>`}function no(){let{track:t,paused:e,seconds:o=0}=$(dt)??{},{address:n}=$(z);if(!t?.origin||t.origin.message.conversation===n)return null;let{message:r,file:s}=t.origin;return a`
        <div class="playback" role="group" aria-label=${i.nowPlaying}>
            <${O} icon=${e?"Play":"Pause"} label=${e?i.play:i.pause} onClick=${()=>_o(t)} />
            <button class="row-text" onClick=${()=>R(r.conversation)}>
                <bdi class="name">${_(r).name}</bdi>
                <span class="detail">${ge(s)} · ${St(o)}</span>
            </button>
            <${O} icon="X" label=${i.stopPlaying} onClick=${Ft} />
        </div>
    `}function ro({onError:t,...e}){let[o,n]=x(0),r=$(dt),{paused:s=!0,seconds:c=0}=r?.track.url===e.url?r:{},l=$(oo),m=`${l.toLocaleString(Tt)}×`,f=()=>oo.set(Fo[Fo.indexOf(l)+1]??1);y(()=>()=>{!e.origin&&dt.get()?.track.url===e.url&&Ft()},[e.url]);let u=({target:h})=>n(Number.isFinite(h.duration)?h.duration:0),p=({target:h})=>jr(e,h.valueAsNumber);return a`
        <div class="voice" role="group" aria-label=${i.voice}>
            <audio src=${e.url} preload="metadata" onDurationChange=${u} onError=${t}></audio>
            <${O}
                icon=${s?"Play":"Pause"}
                label=${s?i.play:i.pause}
                look="primary"
                onClick=${()=>_o(e)}
            />
            <input type="range" aria-label=${i.position} max=${Math.max(o,c)} step="any" value=${c} onInput=${p} />
            <small>${St(c||o)}</small>
            <button class="chip" aria-label="${i.speed} ${m}" title=${i.speed} onClick=${f}>
                ${m}
            </button>
        </div>
    `}var $a=2;function Kr({address:t}){let[e,o]=x(!1);function n(r,s){if(o(!1),!s?.files.length)return;r.preventDefault();let l=[...s.items].map(m=>m.webkitGetAsEntry()).flatMap(m=>m?.isDirectory?m.name:[]);qe(t,[...s.files],l)}return I(window,"paste",r=>{let{clipboardData:s}=r;s?.getData("text/html")&&s.getData("text/plain")||n(r,s)}),I(window,"drop",r=>n(r,r.dataTransfer)),I(window,"dragleave",r=>r.relatedTarget||o(!1)),I(window,"dragover",r=>{r.dataTransfer?.types.includes("Files")&&(r.preventDefault(),o(!0))}),e&&a`<div class="drop-target"><${j} icon="Paperclip" text=${i.dropHere} /></div>`}function ha({file:t}){let e=Ht(t.blob),o=V(t);return o?.kind==="photo"?a`<img src=${e} alt=${t.name} />`:o?.kind==="voice"?a`<${ro} url=${e} />`:a`
        <${P} name=${o?.icon??"FileText"} />
        <small class="name">${t.name}</small>
    `}function ga({files:t}){let e=t.flatMap(({name:r,warning:s})=>s?E(i[s],{name:r}):[]),o=e.length,n=o>$a?E(i.locationsKept,{count:o}):e.join(" ");return n&&a`<div class="note warning" role="alert"><p>${n}</p></div>`}function Xr({address:t}){let{files:e,preparations:o,wantsOriginals:n,refusals:r}=$(wt(t)),s=c=>pt(t,()=>c);return a`
        ${r.length>0&&a`
            <div class="note warning" role="alert">
                <p>${r.join(" ")}</p>
                <${O} icon="X" label=${i.close} onClick=${()=>s({refusals:[]})} />
            </div>
        `}
        <${ga} files=${e} />
        ${e.length+o>0&&a`
            <div class="tray">
                <ul aria-label=${i.attachments}>
                    ${e.map(c=>a`
                        <li key=${c} class=${V(c)?.kind==="voice"?"recorded":""}>
                            <${ha} file=${c} />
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
    `}var wa=6;function Uo(t,e){let o=[...H(e).get()].sort((s,c)=>K(c).length-K(s).length),n=[],r=0;for(let{index:s}of t.matchAll(/\B@/g)){let c=t.slice(s+1),l=u=>c.startsWith(u)&&!/\w/.test(c.charAt(u.length)),m=o.find(u=>l(K(u)));if(!m||s<r)continue;r=s+1+K(m).length;let f=B(e).isPublic&&m.nickname?void 0:m.address;n.push({address:f,nickname:m.nickname,start:s,end:r})}return n}function qr(t,e,o){let[n,r]=x(0),[s,c]=x(!1),l=e.match(/\B@[^\s@]*$/)?.[0]??"";y(()=>{r(0),c(!1)},[l]);let f=(l&&!s?H(t).get():[]).filter(h=>!ct(h)&&yt(K(h),l.slice(1))).slice(0,wa);if(f.length===0)return;let u=h=>o(`@${K(h)} `,l.length),p=()=>u(f[n]??f[0]);return{attributes:{"aria-controls":"mentions","aria-activedescendant":`mention-${n}`},keys:{ArrowDown:()=>r((n+1)%f.length),ArrowUp:()=>r((n+f.length-1)%f.length),Enter:p,Tab:p,Escape:()=>c(!0)},list:a`
            <div id="mentions" class="mentions" role="listbox" aria-label=${i.members}>
                ${f.map((h,w)=>a`
                    <div
                        id="mention-${w}"
                        class="row"
                        role="option"
                        aria-selected=${w===n}
                        onClick=${()=>u(h)}
                    >
                        <${et} address=${h.address} name=${K(h)} detail="" />
                    </div>
                `)}
            </div>
        `}}var Yr="audio/mp4;codecs=mp4a.40.2";async function ba(t){let o=(await new OfflineAudioContext(1,1,16e3).decodeAudioData(await t.arrayBuffer())).getChannelData(0),n=new Uint8Array(44+o.length*2),r=new DataView(n.buffer),s=(m,f)=>m+(f<<16),c=["fmt ",16,s(1,1),16e3,16e3*2,s(2,16)];return["RIFF",n.length-8,"WAVE",...c,"data",o.length*2].forEach((m,f)=>{typeof m=="string"?n.set(new TextEncoder().encode(m),f*4):r.setUint32(f*4,m,!0)}),o.forEach((m,f)=>{r.setInt16(44+f*2,Math.max(-1,Math.min(1,m))*32767,!0)}),new Blob([n],{type:"audio/wav"})}async function va(t,e){if(e)return{name:"voice-message.m4a",blob:t.slice(0,t.size,"audio/mp4")};try{return{name:"voice-message.wav",blob:await ba(t)}}catch{return{name:`voice-message.${t.type.includes("ogg")?"ogg":t.type.includes("mp4")?"m4a":"weba"}`,blob:t}}}async function Qr(){let t=MediaRecorder.isTypeSupported(Yr),e=await navigator.mediaDevices.getUserMedia({audio:!0}),o=()=>e.getTracks().forEach(m=>m.stop()),n;try{n=new MediaRecorder(e,t?{mimeType:Yr}:{}),n.start()}catch(m){throw o(),m}let r=[];n.ondataavailable=({data:m})=>r.push(m);let s=new Promise(m=>n.onstop=m);function c(){n.state!=="inactive"&&n.stop(),o()}async function l(){c(),await s;let m=new Blob(r,{type:r[0]?.type});return m.size>0?va(m,t):void 0}return{stop:c,finish:l}}var ya=900;function Jr({address:t,onSend:e,onClose:o}){let n=q(Qr,[]),{value:r,error:s}=Z(()=>n,[]),[c,l]=x(0),m=D(null),f=D("keep");async function u({stop:w,finish:v}){if(f.current==="discard")return w();pt(t,({preparations:g})=>({preparations:g+1}));let k=await v();pt(t,({preparations:g})=>({preparations:g-1})),k&&we(t,k),k&&f.current==="send"&&e()}let p=w=>()=>{f.current=w,o()};y(()=>()=>{n.then(u,console.warn)},[]),y(()=>{s&&G(i.noMicrophone),(s||c>=ya)&&o()},[s,c]),y(()=>{if(!r)return;m.current?.querySelectorAll("button")[2].focus();let w=Date.now(),v=setInterval(()=>l(Math.round((Date.now()-w)/1e3)),1e3);return()=>clearInterval(v)},[r]);let h=!r;return a`
        <div ref=${m} class="composer-row">
            <div class="composer-box">
                <${O} icon="Trash2" label=${i.discard} onClick=${p("discard")} />
                <p class="recording" role="timer">
                    ${r?`${i.recording} ${St(c)}`:i.loading}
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
    `}function Zr({address:t,text:e,placeholder:o,field:n,keys:r,onChange:s}){let c=qr(t,e.slice(0,n.current?.selectionStart),m),l=Q();function m(p,h=0){let w=n.current;w&&(w.setRangeText(p,w.selectionStart-h,w.selectionEnd,"end"),w.focus(),s(w.value))}function f(p){let w=(c?.keys??r)[p.key];!w||p.shiftKey||un(p)||(p.preventDefault(),w())}let u=p=>De(p,h=>m(h),n.current);return a`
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
    `}function ka(t){let{groups:e}=d();B(t).isGroup&&e.invitations.get().some(({group:n})=>n===t)&&e.join(t).catch(console.warn)}function xa({address:t,timeline:e,onShowNewest:o}){let n=d().conversation(t),r=Nt(t),s=$(r),[c,l]=Wr(n),m=s?.kind==="edit",f=s?.text??c,u=m?g=>r.set({...s,text:g}):l,p=f.trim();async function h(g){let{attachment:b}=g,S=n.send(g,So).then(C=>b&&Ur(C,b));await A(S)||(g.text&&l(g.text),b&&we(t,b))}function w(){let g=Tr(t).map(b=>({attachment:b}));p&&g.push({...g.pop(),text:p,mentions:Uo(p,t)}),g.length!==0&&(g[0].replyTo=s?.message,f&&l(""),r.set(void 0),o(),g.forEach(h),ka(t))}async function v(g){if(!p&&!g.file)return;let b=Uo(p,t),S=()=>n.edit(g,p,b.length>0?{mentions:b}:{});(p===g.text||await A(S()))&&r.set(void 0)}async function k(){let{files:g,preparations:b}=wt(t).get();if(b>0||!(p||m||g.length>0))return;let S=Qn(t,e.get().messages);S&&!await S||await(m?v(s.message):w())}return{intent:s,isEdit:m,text:f,setText:u,submit:k}}function ti(t){let{address:e,timeline:o}=t,{intent:n,isEdit:r,text:s,setText:c,submit:l}=xa(t),{files:m,preparations:f}=$(wt(e)),{messages:u}=$(o),[p,h]=x(!1),w=D(null),v=D(l);v.current=l,Fr(w);let k=()=>Nt(e).set(void 0);Xt(!!n,k,{ignoresBack:!0}),Xt(p,()=>h(!1),{ignoresBack:!0});let g=n&&(u.find(({key:ut})=>ut===n.message.key)??n.message);y(()=>{g?.retracted&&k()},[g]),y(()=>{(n||!Mt())&&w.current?.focus()},[n?.kind,n?.message,m,p]);function b(){let ut=u.filter(Co).at(-1);ut&&Fe(ut)}let S=ut=>qe(e,ut),C=!s.trim()&&m.length===0&&f===0&&!r,F={Enter:!Mt()&&l,ArrowUp:C&&!n&&b};Yn();let N=m.length>0?i.caption:i[oe(e)?"encrypted":"message"],X=a`
        <div class="composer-row">
            <div class="composer-box">
                <${Zr} onChange=${c} ...${{address:e,text:s,placeholder:N,field:w,keys:F}} />
                <${Tn} address=${e} />
                ${!r&&a`<${pn} icon="Paperclip" label=${i.attach} multiple onFiles=${S} />`}
            </div>
            ${C?a`<${O} icon="Mic" label=${i.record} look="primary" onClick=${()=>h(!0)} />`:a`<${Sa} isEdit=${r} disabled=${f>0} onClick=${l} />`}
        </div>
    `,Ct={address:e,onSend:()=>v.current(),onClose:()=>h(!1)};return a`
        <div class="composer">
            <${Mn} address=${e} messages=${u} />
            ${n&&a`<${Ea} kind=${n.kind} message=${g} messages=${u} onCancel=${k} />`}
            <${Xr} address=${e} />
            ${p?a`<${Jr} ...${Ct} />`:X}
        </div>
        <${Kr} address=${e} />
    `}function Sa({isEdit:t,...e}){return a`
        <${O}
            icon=${t?"Check":"SendHorizontal"}
            label=${t?i.save:i.send}
            look="primary"
            onMouseDown=${o=>o.preventDefault()}
            ...${e}
        />
    `}function Ea({kind:t,message:e,messages:o,onCancel:n}){let r={message:e,caption:Zt(e,o)?.text,title:t==="edit"&&i.editMessage};return a`
        <div class="intent">
            <${P} name=${t==="edit"?"Pencil":"Reply"} label=${i[t]} />
            <div class="quote"><${to} ...${r} /></div>
            <${O} icon="X" label=${i.cancel} onClick=${n} />
        </div>
    `}function Go(t){import("./gallery-I2ZYX7T2.js").then(({showGallery:e})=>e(t),()=>G(i.unreachable))}function io({address:t}){return a`<${T} icon="Image" label=${i.gallery} onClick=${()=>Go(t)} />`}var Ot=U(!1);async function ei(){Ot.set(await d().people.mayInvite())}function _t(t){import("./new-invitation-4TXPF6ZI.js").then(({showNewInvitation:e})=>e(t),()=>G(i.unreachable))}function oi({group:t,isPublic:e}){let[o,n]=e?[i.makePrivate,i.makePrivateHint]:[i.makePublic,i.makePublicHint];return a`<${T} icon=${e?"Lock":"Users"} label=${o} onClick=${()=>tt(o,n,()=>d().groups.setPublic(t,!e))} />`}var Oa={invalid:"noSuchGroup","item-not-found":"noSuchGroup",conflict:"nameTaken","not-authorized":"needsPassword"},ve=()=>L(i.newGroup,()=>a`<${Ca} />`,"tall"),ni=()=>L(i.joinGroup,()=>a`<${ii} />`);function so(t){let{isGroup:e,left:o}=B(t);e&&!o?R(t):L(i.joinGroup,()=>a`<${ii} group=${t} />`)}function ri(t){L(i.addMembers,e=>a`<${Aa} group=${t} close=${e} />`,"tall")}function Ca(){let[t,e]=x([]);async function o({name:n}){let r=t.map(({address:s})=>s);await fe(await d().groups.create({name:n.trim(),members:r}))}return a`
        <${J} action=${i.createGroup} onSubmit=${o}>
            <${ue} label=${i.groupName} />
            <${$e} offersTeams selected=${t} onChange=${e} />
        <//>
    `}function ii({group:t}){let[e,o]=x(!1);async function n({address:r,nickname:s,password:c}){try{await d().groups.join(ht(r),{nickname:s.trim(),password:c})}catch(l){throw xe(l)==="not-authorized"&&o(!0),l}await fe(ht(r))}return a`
        <${J} action=${i.join} errors=${Oa} onSubmit=${n}>
            <${bt}
                label=${i.groupAddress}
                name="address"
                defaultValue=${t}
                inputmode="email"
                autocapitalize="none"
                autocomplete="off"
                autofocus
            />
            <${ue} label=${i.nameInGroup} name="nickname" defaultValue=${M(d().address)} />
            ${e&&a`<${bt} label=${i.password} name="password" type="password" autocomplete="off" />`}
        <//>
    `}function Aa({group:t,close:e}){let[o,n]=x([]),r=$(H(t)).map(({address:m})=>m),s=$(pe(t)).messages.flatMap(({event:m})=>m?.address??[]),c=at(t)?[...new Set(s)].map(m=>({address:m})):[];async function l(){await Promise.all(o.map(({address:m})=>d().groups.invite(t,m))),await gt(t),e(),o.length>0&&G(i.invited)}return a`
        <${J} action=${i.add} onSubmit=${l}>
            <${$e} offersTeams selected=${o} onChange=${n} suggested=${c} excluded=${r} />
        <//>
    `}var Ho=t=>z.get().address===t&&qt();function ao(t){L(i.leaveGroup,e=>a`<${Ta} summary=${t} close=${e} />`)}function si({address:t,name:e}){tt(i.deleteGroup,E(i.deleteGroupHint,{name:M(t,e)}),async()=>{await d().groups.delete(t),Ho(t)})}function Ta({summary:t,close:e}){let{address:o,name:n,isPublic:r}=t;Z(()=>gt(o),[]);let s=$(Lt(o))?.isLastOwner,c=$(H(o)).filter(f=>!ct(f)),l=c.filter(({assignableRoles:f})=>s&&f.includes("owner"));l.sort((f,u)=>Number(Yt(u))-Number(Yt(f)));async function m({successor:f}){f&&await d().groups.setRole(o,f,"owner"),await d().groups.leave(o),e(),Ho(o)}if(s&&c.length===0&&!r){let f=()=>d().groups.delete(o).then(e).then(()=>Ho(o));return a`
            <${J} action=${i.deleteGroup} isDanger onCancel=${e} onSubmit=${f}>
                <p>${i.onlyMember} ${E(i.deleteGroupHint,{name:M(o,n)})}</p>
            <//>
        `}return a`
        <${J} action=${i.leaveGroup} isDanger onCancel=${e} onSubmit=${m}>
            <p>${E(i.leaveHint,{name:M(o,n)})} ${!r&&i.leavePrivateHint}</p>
            ${l.length>0&&a`
                <label class="field">
                    ${i.nextOwner}
                    <select name="successor">
                        ${l.map(f=>a`<option value=${f.address}>${K(f)}</option>`)}
                    </select>
                </label>
            `}
        <//>
    `}var ai=t=>L(i.groupInfo,()=>a`<${Ia} group=${t} />`,"drawer");function Ma(t,e){let{groups:o}=d(),{address:n="",nickname:r="",isMuted:s,assignableRoles:c,mayBeMuted:l}=e,m=K(e),f=()=>gt(t),u=w=>c.includes(w),p=w=>()=>o.setRole(t,n,w).then(f),h=B(t).isPublic?"banned":"none";return[{icon:"MessageCircle",label:i.sendMessage,run:()=>R(n||`${t}/${r}`)},u("admin")&&{icon:"Shield",label:i.makeAdmin,run:p("admin")},u("member")&&Yt(e)&&{icon:"Shield",label:i.dismissAdmin,run:p("member")},u("owner")&&{icon:"Crown",label:i.makeOwner,run:()=>tt(i.makeOwner,E(i.makeOwnerHint,{name:m}),p("owner"))},l&&{icon:s?"Mic":"MicOff",label:s?i.allowWriting:i.muteMember,run:()=>o.setMuted(t,e,!s).then(f)},u(h)&&{icon:"UserMinus",label:i.removeMember,isDanger:!0,run:()=>tt(i.removeMember,E(i.removeMemberHint,{name:m}),p(h))}]}function La({group:t,member:e}){let o=K(e),n=E(i.optionsFor,{name:o}),r=s=>rt(s,n,Ma(t,e));return a`
        <li class="row">
            <${et} address=${e.address} name=${o} detail=${ct(e)?i.you:e.address} />
            ${e.isMuted&&a`<${P} name="MicOff" label=${i.muted} />`}
            ${Yt(e)&&a`<span class="chip">${e.role==="owner"?i.owner:i.admin}</span>`}
            ${!ct(e)&&a`<${it} label=${n} onClick=${r} />`}
        </li>
    `}function Wo({group:t}){let e=$(Lt(t))?.mayInvite,o=$(Ot)?a`<${T} icon="Link" label=${i.inviteByLink} onClick=${()=>_t(t)} />`:a`<small class="search-note">${i.noLinks}</small>`;return a`
        ${e&&a`<${T} icon="UserPlus" label=${i.addMembers} onClick=${()=>ri(t)} />`}
        ${e&&at(t)&&o}
    `}function Pa({group:t}){let e=$(H(t)),{error:o,isLoading:n}=Z(()=>gt(t),[t]);return a`
        <div class="section">
            <h3>${i.members}${e.length>0&&` (${e.length})`}</h3>
            <${Wo} group=${t} />
            ${o&&a`<p class="problem" role="alert">${jt(o)}</p>`}
            ${n&&e.length===0&&a`<${Y} />`}
            <ul aria-label=${i.members}>
                ${e.map(r=>a`<${La} key=${r.address??r.nickname} group=${t} member=${r} />`)}
            </ul>
        </div>
    `}function Ia({group:t}){$(d().conversations);let e=B(t),o=$(Lt(t)),n=o?.mayEdit&&!e.left,r=()=>si(e);async function s(c){await d().groups.setProfile(t,c),await yn(t)}return a`
        <${Pe} address=${t} name=${e.name} isGroup onName=${n&&s} onPicture=${n&&s} />
        ${!e.left&&a`
            ${!at(t)&&a`<small class="search-note">${i.remoteGroup} ${e.isPublic?i.remotePublic:i.remotePrivate}</small>`}
            <div class="section"><${io} address=${t} /></div>
            <${Pa} group=${t} />
            <div class="section">
                <h3>${e.isPublic?i.publicGroup:i.privateGroup}</h3>
                ${n&&a`<${oi} group=${t} isPublic=${e.isPublic} />`}
                <${T} icon="Copy" label=${i.copyAddress} onClick=${()=>zt(t)} />
                <${T} icon="LogOut" label=${i.leaveGroup} isDanger onClick=${()=>ao(e)} />
                ${o?.mayDelete&&a`
                    <${T} icon="Trash2" label=${i.deleteGroup} isDanger onClick=${r} />
                `}
            </div>
        `}
    `}var Ra=36e5,Na=[{count:1,unit:"hour",hours:1},{count:8,unit:"hour",hours:8},{count:1,unit:"week",hours:168}],ci=t=>t?E(i.mutedUntil,{time:Wn(t)}):i.muted,co=({summary:t})=>t.muted&&a`<${P} name="BellOff" label=${ci(t.mutedUntil)} />`;function Da(t){L(i.mute,e=>{function o(r){let s=r&&Date.now()+r*Ra;e(),A(d().conversation(t).setFlags({muted:!0,mutedUntil:s}),ci(s))}let n=Na.map(({count:r,unit:s,hours:c})=>{let l=r.toLocaleString(Tt,{style:"unit",unit:s,unitDisplay:"long"});return a`<${T} icon="Clock" label=${l} onClick=${()=>o(c)} />`});return a`
            <p>${i.muteHint}</p>
            <div class="choices">
                ${n}
                <${T} icon="BellOff" label=${i.muteAlways} onClick=${()=>o()} />
            </div>
        `})}function li({address:t,muted:e,mentionsOnly:o,isGroup:n,left:r}){let s=d().conversation(t);async function c(){await s.setFlags({mentionsOnly:!o}),o?G(i.allMessagesHint):G(oe(t)?i.mentionsEncrypted:i.mentionsOnlyHint)}return[e?{icon:"Bell",label:i.unmute,run:()=>s.setFlags({muted:!1})}:{icon:"BellOff",label:i.mute,run:()=>Da(t)},n&&!r&&!e&&{icon:o?"Bell":"AtSign",label:o?i.allMessages:i.mentionsOnly,run:c}]}function lo(t){let{address:e,name:o,pinned:n,archived:r,markedUnread:s,unread:c,latest:l,isGroup:m,left:f}=t,u=d().conversation(e),p=()=>z.get().address===e&&qt();async function h(){l&&u.markRead(l,{includesUnreadable:!0}),s&&await u.setFlags({markedUnread:!1})}function w(){return p(),u.setFlags({markedUnread:!0})}function v(){let b=E(i.deleteChatHint,{name:M(e,o)});tt(i.deleteChat,b,()=>u.delete().then(p))}let k=c>0||s?{icon:"CheckCheck",label:i.markRead,run:h}:{icon:"MessageSquareDot",label:i.markUnread,run:w},g=!!l||m;return[g&&{icon:n?"PinOff":"Pin",label:n?i.unpin:i.pin,run:()=>u.setFlags({pinned:!n})},...li(t),g&&{icon:r?"ArchiveRestore":"Archive",label:r?i.unarchive:i.archive,run:()=>u.setFlags({archived:!r}).then(()=>r||p())},g&&k,m&&!f&&{icon:"LogOut",label:i.leaveGroup,isDanger:!0,run:()=>ao(t)},g&&{icon:"Trash2",label:i.deleteChat,isDanger:!0,run:v}]}var Ba=20;function ye({chats:t,label:e=i.chats,onOpen:o}){let{address:n}=$(z),[r,s]=x(Ba);Gt(()=>s(1/0),[]);let c=t.slice(0,r);return a`
        <ul aria-label=${e} onClick=${o}>
            ${c.map(l=>a`<${Fa} key=${l.address} summary=${l} isOpen=${l.address===n} />`)}
        </ul>
    `}function Fa({summary:t,isOpen:e}){let{address:o,isGroup:n,latest:r,muted:s,pinned:c,unread:l,markedUnread:m}=t,f=s||t.mentionsOnly,u=ft(o,t.name),p=E(i.optionsFor,{name:u}),h=v=>rt(v,p,lo(t));return q(()=>a`
        <li class=${W("chat-row",{unread:l||m,muted:f})}>
            <button class="row" aria-current=${e} onClick=${()=>R(o)} ...${Oe(h)}>
                <${nt} address=${o} name=${u} isGroup=${n} />
                <span class="row-text">
                    <span class="line">
                        <bdi class="name">${u}</bdi>
                        ${r&&a`<time>${Re(r.time)}</time>`}
                    </span>
                    <span class="line">
                        <span class="detail"><${Ua} summary=${t} isOpen=${e} /></span>
                        <${co} summary=${t} />
                        ${c&&a`<${P} name="Pin" label=${i.pinned} />`}
                        ${t.mentioned&&a`<${_a} />`}
                        ${(l>0||m)&&a`<${Vo} count=${m?0:l} />`}
                    </span>
                </span>
            </button>
            <${it} icon="ChevronDown" label=${p} onClick=${h} />
        </li>
    `,[t,e,u,It(Date.now())])}function Vo({count:t}){let e=t>99?"99+":t||"";return a`<span class="badge" role="img" aria-label=${E(i.unreadCount,{count:e}).trim()}>${e}</span>`}function _a(){return a`<span class="badge mentioned"><${P} name="AtSign" label=${i.mentioned} /></span>`}function Ua({summary:t,isOpen:e}){let{address:o,latest:n,isGroup:r,left:s,reaction:c}=t,l=d().conversation(o),m=$(l.typing),[f]=$(wt(o)).files,u=$(l.draft)||f&&(V(f)?.kind==="voice"?i.voice:f.name);return $(H(o)),s?i.notMember:m.length>0?a`<em>${He(m,{address:o,isGroup:r})}</em>`:u&&!e?a`
            <em>${i.draft}</em>
            ${` ${u}`}
        `:n?c&&!t.unread?We(t):a`
        ${n.isOwn&&n.state!=="sent"&&a`<${Ge} state=${n.state} />`}
        ${(r||n.isOwn)&&a`
            <bdi>${_(n).name}</bdi>
            ${": "}
        `}
        <${re} message=${n} />
    `:i.noMessages}var mi=18;function ui(t){let e=[...t];return e.length<=mi?t:`…${e.slice(-mi).join("").replace(/^\S*\s(?=\S)/,"")}`}function fi(t,e){let o=go(e).match(/[\p{L}\p{M}\p{N}]+/u)?.[0];if(!o)return;let n="",r=[];for(let{0:m,index:f}of t.matchAll(/./gsu))for(n+=go(m);r.length<n.length;)r.push(f);let s=[...n.matchAll(new RegExp(o,"g"))].map(({index:m})=>m),c=s.find(m=>!/[\p{L}\p{N}]/u.test(n[m-1]??""))??s[0];if(c===void 0)return;let l=r[c+o.length-1];return{start:r[c],end:r.find(m=>m>l)??t.length}}var jo=new Map;ot.subscribe(()=>jo.clear());function pi(t,e){let o=()=>({conversation:e,onDevice:e?Pn(e):!1}),n=async()=>t?d().searchInPages(t,o()):void 0,[r,s]=x(0);y(()=>d().onRetraction(()=>s(m=>m+1)),[]);let{value:c,...l}=Z(n,[t,r],ko);return{first:c,...l}}var di=({address:t,isGroup:e})=>e&&!at(t);function $i({query:t,onOpen:e}){let o=$(d().conversations)??[],{found:n,isLoading:r}=de(t),s=pi(t),c=o.filter(({address:m,name:f})=>m===t||yt(M(m,f),t)),l=n.filter(m=>!c.some(({address:f})=>f===m.address));return a`
        ${c.length>0&&a`
            <h3>${i.chats}</h3>
            <${ye} chats=${c} onOpen=${e} />
        `}
        <${ne} people=${l} onOpen=${e} />
        <${gi} query=${t} ...${s} hasOthers=${r||c.length+l.length>0} />
        <${wo} />
        ${o.some(di)&&a`<small class="search-note">${i.remoteNotSearched}</small>`}
    `}var hi=t=>L(i.searchChat,()=>a`<${Ga} address=${t} />`,"drawer");function Ga({address:t}){let[e,o]=x(jo.get(t)??""),n=pi(e.trim(),t);return y(()=>{jo.set(t,e)},[e]),a`
        <${vt} label=${i.search} value=${e} onChange=${o} autofocus />
        <div class="picker">
            ${di(B(t))?a`<small class="search-note">${i.remoteGroup} ${i.searchedHere}</small>`:a`<${wo} address=${t} />`}
            ${e.trim()&&a`<${gi} query=${e.trim()} ...${n} isOneChat />`}
        </div>
    `}function gi({query:t,first:e,isLoading:o,error:n,hasOthers:r,isOneChat:s}){return o?a`<${Y} />`:n?a`<${j} icon="CircleAlert" text=${jt(n)} />`:e&&a`<${Ha} key=${e} ...${{query:t,first:e,hasOthers:r,isOneChat:s}} />`}function Ha({query:t,first:e,hasOthers:o,isOneChat:n}){let[{messages:r,loadOlder:s},c]=x(e),[l,m]=x(!1);async function f(){l||!s||(m(!0),await A(s().then(c)),m(!1))}let u=s?i.nothingFoundYet:i.nothingFound;return a`
        ${r.length>0?a`
            <h3>${i.messages}</h3>
            <ul aria-label=${i.messages}>
                ${r.map(p=>a`<${Va} ...${{message:p,query:t,isOneChat:n}} />`)}
            </ul>
        `:!o&&a`<${j} icon="Search" text=${u} />`}
        ${s&&a`
            <div class="search-older">
                <button class="button" aria-disabled=${l} onClick=${f}>
                    ${l&&a`<span class="spinner"></span>`}${i.searchOlder}
                </button>
            </div>
        `}
    `}function Wa(t,e){let o=Dt(t).text;for(let n of[o,t.file?.name??""]){let r=fi(n,e);if(r)return a`
            ${ui(n.slice(0,r.start))}
            <mark>${n.slice(r.start,r.end)}</mark>
            ${n.slice(r.end)}
        `}return o}function Va({message:t,query:e,isOneChat:o}){let{address:n,isGroup:r,name:s}=B(t.conversation),c=ft(n,s),l=_(t),m=o?l:{address:n,name:c,isGroup:r},f=q(()=>Wa(t,e),[t,e]);return a`
        <li>
            <button class="row" onClick=${()=>R(n,{...t})}>
                <${nt} ...${m} size="medium" />
                <span class="row-text">
                    <span class="line">
                        <bdi class="name">${m.name}</bdi>
                        <time>${Re(t.time)}</time>
                    </span>
                    <span class="detail">
                        ${!o&&(r||t.isOwn)&&`${l.name}: `} ${f}
                    </span>
                </span>
            </button>
        </li>
    `}var wi=t=>L(i.contactInfo,()=>a`<${ja} address=${t} />`,"drawer");function zo(t){tt(i.block,E(i.blockHint,{name:M(t)}),()=>d().people.block(t))}function ja({address:t}){let{people:e}=d(),o=$(e.contacts).find(l=>l.address===t),n=$(e.blocked).includes(t),r=({name:l})=>e.add(t,l),s=()=>A(e.add(t),i.requestSent),c=()=>tt(i.removeContact,i.removeContactHint,()=>e.remove(t));return a`
        <${Pe} address=${t} name=${o?.name} onName=${o&&r} />
        <div class="section">
            <${io} address=${t} />
            <${T} icon="Copy" label=${i.copyAddress} onClick=${()=>zt(t)} />
            ${o?a`<${T} icon="UserMinus" label=${i.removeContact} onClick=${c} />`:a`<${T} icon="UserPlus" label=${i.addContact} onClick=${s} />`}
            ${n?a`<${T} icon="Ban" label=${i.unblock} onClick=${()=>A(Me(t))} />`:a`<${T} icon="Ban" label=${i.block} isDanger onClick=${()=>zo(t)} />`}
        </div>
    `}var bi=12;function za({address:t,isGroup:e,left:o}){let n=$(d().conversation(t).typing),r=$(H(t)),s=$(d().people.contacts).find(m=>m.address===t),c=$(d().people.blocked).includes(t),l=Do();if(!d().conversations.get())return"";if(n.length>0)return He(n,{address:t,isGroup:e});if(e){let m=r.filter(f=>!ct(f));return o||m.length===0?i.group:[...m.slice(0,bi).map(K),m.length>bi?"…":i.you].join(", ")}return s?l||c||s.presence==="offline"?"":i[s.presence]:t}function vi({summary:t}){let{address:e,isGroup:o}=t,n=d().conversations.get()?t.name:i.title,r=o?i.groupInfo:i.contactInfo,s=()=>o?ai(e):wi(e);function c(l){let m=!o&&!d().people.blocked.get().includes(e);rt(l,i.chatOptions,[{icon:"Info",label:r,run:s},{icon:"Image",label:i.gallery,run:()=>Go(e)},Ln(e),...lo(t),m&&{icon:"Ban",label:i.block,isDanger:!0,run:()=>zo(e)}])}return a`
        <div class="bar chat-header">
            <${O} icon="ArrowLeft" label=${i.back} look="back" onClick=${qt} />
            <h2>
                <button class="row" title=${r} onClick=${s}>
                    <${et} address=${e} name=${n} isGroup=${o} detail=${za(t)} />
                </button>
            </h2>
            <${co} summary=${t} />
            <${mr} address=${e} />
            <${O} icon="Search" label=${i.searchChat} onClick=${()=>hi(e)} />
            <${it} label=${i.chatOptions} onClick=${c} />
        </div>
    `}var Ka=/[\u2e80-\ud7a3]/g;function ki(t){return t.split(`
`).map(n=>n.replace(Ka,"  ").length).reduce((n,r)=>n+(Math.ceil(r/80)||1),0)>15}var yi=({time:t})=>new Date(t).toDateString();function xi(t){let e=[];for(let o=0,n=1;o<t.length;o=n++){let r=t[o];for(;r.event&&t[n]?.event&&yi(t[n])===yi(r);)n++;let s=t.slice(o,n);e.push(...s.length<3?s:[{...t[n-1],run:s}])}return e}function Si(t,e,o,n){let{start:r,end:s}=o.beforeDrawing(e),{isAtEnd:c}=o,[l,m]=x("idle"),[f,u]=x(""),p=Q(),h=async()=>m("idle");function w(b){l==="idle"&&(m("loading"),b().then(h,()=>m("failed")))}function v(){let b=o.nearEdges();b.top&&r===0&&e.hasOlder?w(t.loadOlder):b.bottom&&s===e.messages.length&&e.hasNewer&&w(t.loadNewer);let S=e.messages.slice(r,s).find(({key:C})=>C===o.topKey);u(S?Qt(S.time):""),o.isAtEnd!==c&&p(),n()}function k(){o.measure();let b=o.nearEdges();b.top&&r>0||b.bottom&&s<e.messages.length?p():v()}let g=D(()=>{});return g.current=()=>{o.restore(),v()},me(h),y(()=>g.current()),y(()=>{let b=o.element.current,S=new ResizeObserver(()=>g.current());return b&&[b,...b.children].forEach(C=>S.observe(C)),()=>S.disconnect()},[]),{start:r,end:s,day:f,onScroll:k,retry:h,hasFailed:l==="failed"}}var mo=t=>t.offsetTop+t.offsetHeight,uo=class{element={current:null};isAtEnd=!0;bottomKey;#t=!1;#e=!0;#s=0;#n="";#o;#r;goTo(e,o){this.#r={key:e,isHighlighted:o}}goToEnd(){this.measure(),this.isAtEnd=!0}holdTop(e){this.measure();let o=this.#i(e);o&&(this.isAtEnd=!1,this.#o={key:e,edge:o.offsetTop,isTop:!0})}detach(){this.#t=!0}get isFollowing(){return this.isAtEnd&&!this.#r}get anchorKey(){return this.#o?.key}beforeDrawing({messages:e,hasNewer:o}){this.measure();let n=this.#r?.key??(this.isAtEnd?void 0:this.#o?.key),r=n?e.findIndex(m=>m.key===n):-1;this.#t&&r<0&&(this.isAtEnd=!0);let s=e.length-140,c=Math.max(0,r<0?s:Math.min(r-55,s)),l=Math.min(e.length,c+140);return this.#e=l===e.length&&!o,{start:c,end:l}}measure(){if(!this.element.current||this.#t||this.#o?.isTop)return;let{scrollTop:e,scrollHeight:o,clientWidth:n,clientHeight:r}=this.element.current,s=`${n} ${r}`;o-e-r<24?this.isAtEnd||=this.#e:e<this.#s&&s===this.#n&&(this.isAtEnd=!1);let c=this.#a(),l=c.find(p=>mo(p)>e),m=p=>Math.min(p.offsetTop+28,mo(p))<=e+r,{key:f,caption:u}=c.filter(m).at(-1)?.dataset??{};this.#o=l&&{key:l.dataset.key,edge:mo(l)},this.bottomKey=u??f,this.#s=e,this.#n=s}restore(){let e=this.element.current;if(!e)return;let[o,n]=[this.#i(this.#r?.key),this.#i(this.#o?.key)];if(o)this.isAtEnd=!1,e.scrollTop=o.offsetTop-e.clientHeight/3,this.#r?.isHighlighted&&o.animate({background:["var(--highlight)","transparent"]},3e3);else if(this.isAtEnd)e.scrollTop=e.scrollHeight;else if(n&&this.#o){let{edge:r,isTop:s}=this.#o,c=(s?n.offsetTop:mo(n))-r;(c!==0||this.#t)&&(e.scrollTop=this.#s+c)}this.#r=this.#o=void 0,this.#t=!1,this.measure()}get topKey(){return this.isAtEnd||this.#s<24?void 0:this.#o?.key}nearEdges(){let{scrollTop:e=0,scrollHeight:o=0,clientHeight:n=0}=this.element.current??{};return{top:e<700,bottom:o-e-n<700}}#i(e){return e?this.#a().find(({dataset:o})=>o.key===e||o.caption===e):void 0}#a(){return[...this.element.current?.querySelectorAll("[data-key]")??[]]}};var Xa=3e5,Ko=class{scroller=new uo;unread=new vn;unfolded=new Set;seeksMention=!1;#t;constructor(e,o){this.around=o,this.destination=o,this.timeline=o?d().conversation(e).timeline({around:o,...wn}):pe(e)}get isLongLeft(){return this.#t!==void 0&&Date.now()-this.#t>Xa}enter(){this.#t!==void 0&&(this.unread.reopen(!this.isLongLeft),this.#t=void 0)}leave(){this.#t=Date.now(),this.scroller.detach()}},mt=new Map;ot.subscribe(()=>mt.clear());function ce(t){let e=mt.get(t);e?.around&&e.timeline.close(),mt.delete(t)}function Ei(t,e){let o=mt.get(t);o&&(e&&e!==o.around||o.isLongLeft&&B(t).unread>0||!o.around&&o.timeline!==pe(t))&&ce(t);let r=mt.get(t)??new Ko(t,e);return mt.delete(t),mt.set(t,r),mt.size>gn&&ce([...mt.keys()][0]),r.enter(),r}function Oi(t){ce(t),Ei(t).seeksMention=!0,R(t)}function Ci(t,e){let o=Ei(t,e);return y(()=>()=>{o.leave(),!(!o.timeline.get().error||mt.get(t)!==o)&&(ce(t),o.around||bn(t))},[o]),o}function fo({conversation:t,key:e}){let o=mt.get(t),n=Q(),r=!!o?.unfolded.has(e);function s(c){o?.unfolded[c?"add":"delete"](e),c&&o?.scroller.holdTop(e),n()}return[r,s]}var qa=500,Ya={messages:[],isLoading:!0,hasOlder:!1,hasNewer:!1};function Qa(t){let e=Q();I(window,"focus",e),I(window,"blur",e),I(document,"visibilitychange",e);let o=$n(),n=$(d().status).state==="online",r=!$(d().isListCurrent)&&n;return!document.hidden&&!o&&!r&&(t||document.hasFocus())}function Ja({address:t,markedUnread:e}){let o=d().conversation(t),n=D({timer:0,message:void 0}).current;function r(){clearTimeout(n.timer),n.message&&ot.get()&&o.markRead(n.message),n.message=void 0}return y(()=>(e&&o.setFlags({markedUnread:!1}).catch(console.warn),r),[]),I(document,"visibilitychange",r),({message:s,isNewest:c})=>{n.message||Te(t).catch(console.warn),n.message=s,clearTimeout(n.timer),c?r():n.timer=setTimeout(r,qa)}}function Ai({timeline:t,scroller:e,unread:o},n,r){let s=Q(),[c,l]=x(!1),m=$(d().status).state,f=Qa(o.isOpening),u=Ja(n);e.measure();let{isFollowing:p,anchorKey:h}=e,v={isAttentive:f,isFollowing:p,mayLoad:m==="online"&&!c,topKey:h},{needs:k,target:g,goesToEnd:b}=o.update(r,n,v);g&&e.goTo(g,!1),b&&e.goToEnd();async function S(){if(k==="oldestKey"){let F=await d().conversation(n.address).firstUnread();return o.oldestKey=F?.key??"",s()}await t.loadOlder(),l(t.get()===r)}y(()=>l(!1),[m]),y(()=>{k&&S().catch(()=>l(!0))},[k,k==="older"&&r]);function C(){let F=f&&o.see(e.bottomKey);F&&u(F)}return{state:k&&o.isOpening&&p?Ya:r,markSeen:C}}function Ti({address:t}){let[e,o]=x("");function n(r){r.conversation===t&&o(`${_(r).name}: ${Dt(r).text}`)}return y(()=>d().onMessage(n),[t]),Gt(()=>{let r=setTimeout(()=>o(""),2e3);return()=>clearTimeout(r)},[e]),a`<div class="unseen" aria-live="polite">${e}</div>`}function Mi({message:t}){let{key:e,run:o,renamedTo:n}=t;if(o)return a`<${Za} message=${t} run=${o} />`;let r=n===void 0?a`<${Li} message=${t} />`:E(i.groupRenamed,{name:n});return a`<p class="day event" data-key=${e}>${r}</p>`}function Za({message:t,run:e}){let[o,n]=fo(t),r=e.every(({event:s})=>s?.type==="joined");return a`
        <div class="day event" data-key=${t.key}>
            <button aria-expanded=${o} onClick=${()=>n(!o)}>
                ${E(r?i.membersJoined:i.memberChanges,{count:e.length})}
                <${P} name="ChevronDown" />
            </button>
            ${o&&e.map(s=>a`<p key=${s.key}><${Li} message=${s} /></p>`)}
        </div>
    `}function Li({message:{conversation:t,event:e}}){let{type:o="joined",address:n=""}=e??{},r=H(t).get().find(m=>m.address===n),{value:s}=Z(async()=>n?d().people.names([n]):void 0,[n]),c=at(t)?M(n,s?.get(n)??(r&&K(r))):n,l={joined:i.memberJoined,left:i.memberLeft,removed:i.memberRemoved}[o];return E(l,{name:c||i.somebody})}var tc=U(void 0);function Pi({file:t,message:e,timeline:o}){let n=Gr(e.key),{name:r,url:s,progress:c=0}=t,l=$(Rt(s)?Vn(s??""):tc),m=t.size??l?.total,[f,u]=x(""),[p,h]=x(!1),{state:w}=$(d().status);y(()=>h(!1),[w,s]);let v=Qe(p?s:void 0),k=V(t),g=te(t),b=()=>h(!0),S=f===s||Vt(s??"")&&!(Rt(s)&&k?.kind==="video"),C=Jt(k&&S&&!p?s:void 0,b),F=W("file",{frame:g}),N=Ut=>a`
        <${P} name=${k?.icon??"FileText"} />
        <span class="row-text">
            <bdi class="name">${ge(t)}</bdi>
            <small>${Ut}${m&&s?` · ${ke(m)}`:""}</small>
        </span>
    `;if(!s){let Ut=e.state!=="failed"&&a`<progress aria-label=${i.uploading} value=${c}></progress>`;return n?a`<${Hr} photo=${n}>${Ut}<//>`:a`<div class=${F}>${N(Ut||r)}</div>`}if(v)return a`<div class=${F} style=${g}>${N(i.fileGone)}</div>`;let X=Vt(s)?i.download:E(i.loadFrom,{site:Bo(s)}),[Ct,ut]=Rt(s)?["button",{onClick:()=>A(ee(t))}]:["a",{href:s,download:r,target:"_blank",rel:"noopener noreferrer"}],nn=Rt(s)&&!Vt(s)?i.siteRefuses:i.cannotShow,At=l?.total&&a`<progress aria-label=${i.loading} max="100" value=${l.percent}></progress>`,rn=()=>a`
        <${Ct} class=${F} style=${g} ...${ut}>${N(At||(p?nn:X))}<//>
    `;if(!k||p)return rn();if(!S)return a`<button class="file" onClick=${()=>u(s)}>${N(X)}</button>`;if(!C)return a`<div class=${F} style=${g}>${N(At||i.loading)}</div>`;if(!g)return a`${k.kind==="audio"&&rn()}<${ro} url=${C} origin=${{message:e,file:t,timeline:o}} onError=${b} />`;if(k.kind==="video"){let Ut=({target:as})=>as.videoWidth===0&&b();return a`
            <video
                class="frame"
                style=${g}
                src=${C}
                aria-label=${i.video}
                controls
                playsinline
                preload="metadata"
                onLoadedData=${Ut}
                onError=${b}
            />
        `}return a`
        <button class="frame" style=${g} onClick=${()=>Pr({chat:o},{key:e.key,url:s})}>
            <img loading="lazy" decoding="async" src=${C} alt=${i.photo} onError=${b} />
        </button>
    `}var Xo=String.raw`[^\s<>"“”„«»‹›\p{Cf}\u3000-\u303f\uff00-\uff20]`,qo=String.raw`[\p{Script=Latin}\d_-]`,ec=String.raw`(?:${qo}{1,63}\.){1,6}(?<ending>[a-z]{2,24})(?!${qo}|://)`,oc=new RegExp([String.raw`(?<scheme>https?://|xmpp:|mailto:)${Xo}+`,String.raw`geo:(?<latitude>-?[\d.]+),(?<longitude>-?[\d.]+)${Xo}*`,String.raw`(?<user>[\p{Script=Latin}\w.+-]{1,64}@)?${ec}(?::\d+)?(?<path>/${Xo}*)?`,`${qo}+`].join("|"),"giu"),nc=/^(com|org|net|edu|gov|info|io|app|dev|eu|at|au|be|br|ca|ch|cn|de|dk|es|fr|it|jp|mx|nl|se|tv|tw|uk)$/,Ii={")":"(","]":"[","}":"{"};function rc(t){let e=r=>t.split(r).length,o=Object.fromEntries(Object.keys(Ii).map(r=>[r,e(r)-e(Ii[r]??"")])),n=t.length;for(;".,;:!?'’…،؛؟".includes(t[n-1])||o[t[n-1]]-- >0;)n--;return t.slice(0,n)}function Ri(t){let e=[];for(let{0:o,index:n,groups:r={}}of t.matchAll(oc)){let{scheme:s,latitude:c,longitude:l,user:m,ending:f,path:u}=r;if(!s&&!c&&!f)continue;let p=rc(o),h=n+p.length,w=v=>e.push({start:n,end:h,url:v,isPlace:!!c});s?p.length>s.length&&w(s.toLowerCase()+p.slice(s.length)):c?w(`https://www.openstreetmap.org/?mlat=${c}&mlon=${l}&zoom=16`):(!/[/@\\.]/.test(t.charAt(n-1))||t.endsWith("..",n))&&(m?w(`mailto:${p}`):(/^www\./i.test(p)||(u?/^[a-z]+$/:nc).test(f))&&w(`https://${p}`))}return e}var ic={"*":"strong",_:"i","~":"s","`":"code"},sc=5,Yo=t=>/\s/.test(t),Ni=t=>({tag:"span",parts:[{range:[t,t+1]}]});function ac(t,e,o){for(let n=e+2;n<o;n++)if(t[n]===t[e]&&!Yo(t[n-1]))return n;return-1}function Di(t,[e,o]){let n=[],r=new Set,s=e;for(let c=e;c<o;c++){let[l,m]=[t[c],t[c+1]??" "],f=ic[l];if(!f||r.has(l)||Yo(m)||m===l||c>e&&!Yo(t[c-1]))continue;let u=ac(t,c,o);if(u<0){r.add(l);continue}let p=[c+1,u],h=f==="code"?[{range:p,isLiteral:!0}]:Di(t,p);n.push({range:[s,c]},{tag:f,parts:[Ni(c),...h,Ni(u)]}),s=u+1,c=u}return[...n,{range:[s,o]}]}function Bi(t,e,o=0){let n=[],r=l=>t.slice(...e[l]),s=l=>o<sc&&r(l).startsWith(">"),c=!1;for(let l=0,m=0;l<e.length;l=++m){let f=/^```[^`]*$/.test(r(l))&&l+1<e.length;if(f){do m++;while(m<e.length&&r(m)!=="```");let[u,p]=e[l],w=(p-u>3?[[u+3,p],...e.slice(l+1,m)]:e.slice(l+1,m)).flatMap(v=>[{range:v,isLiteral:!0},`
`]);n.push({tag:"pre",parts:w})}else if(s(l)){for(;m+1<e.length&&s(m+1);)m++;let u=e.slice(l,m+1).map(([p,h])=>[p+(t[p+1]===" "?2:1),h]);n.push({tag:"blockquote",parts:Bi(t,u,o+1)})}else{c&&n.push(`
`);for(let u of Di(t,e[l]))n.push(u)}c=!f&&!s(l)}return n}function Fi(t,e=0){let o=[];for(let n of t.slice(e).split(`
`))o.push([e,e+n.length]),e+=n.length+1;return Bi(t,o)}var cc=new RegExp("^(?:(?:\\p{RI}{2}|\\p{Extended_Pictographic}(?:\\uFE0F|\\p{Emoji_Modifier}|\\u200D\\p{Extended_Pictographic})*) ?){1,3}$","u"),lc=/[\u0590-\u08FF\uFB1D-\uFDFF\uFE70-\uFEFC]/;function mc({url:t,isPlace:e},o){if(!t.startsWith("xmpp:"))return a`<a href=${t} target="_blank" rel="noopener noreferrer">${e?`📍 ${i.place}`:o}</a>`;let n=ht(t);if(!Kt(n))return o;function r(s){s.preventDefault(),t.includes("?join")?so(n):R(n)}return a`<a href=${t} onClick=${r}>${o}</a>`}function _i(t){let e=[],o=0;for(let n of Ri(t))e.push(t.slice(o,n.start),mc(n,t.slice(n.start,n.end))),o=n.end;return[...e,t.slice(o)]}function Ui({text:t,mentions:e},[o,n]){let r=[];for(let s of e){if(s.start<o||s.end>n)continue;let c=t.slice(s.start,s.end);r.push(_i(t.slice(o,s.start)),a`<b class="mention">${c}</b>`),o=s.end}return[...r,..._i(t.slice(o,n))]}function Gi(t,e){return e.flatMap(o=>o===`
`?o:"tag"in o?a`<${o.tag}>${Gi(t,o.parts)}<//>`:o.isLiteral?t.text.slice(...o.range):Ui(t,o.range))}function Hi({message:t}){let{text:e,isUnstyled:o}=t,[n,r]=fo(t),s=!n&&ki(e),c=e.startsWith(he)?he.length:0,l=o?Ui(t,[c,e.length]):Gi(t,Fi(e,c)),m=W("text",{"large-emoji":cc.test(e),"two-way":lc.test(e),me:c,folded:s});function f({currentTarget:p}){let h=p.closest("article")?.querySelector("[aria-haspopup]");h instanceof HTMLElement&&h.focus({preventScroll:!0}),r(!0)}return a`
        <div class=${m} dir="auto" onFocusIn=${({target:p})=>s&&p.matches(":focus-visible")&&r(!0)}>${c>0&&a`<b>${Eo(t)} </b>`}${l}</div>
        ${s&&a`<button class="link" onClick=${f}>${i.readMore}</button>`}
    `}function Wi(t){let{message:e,caption:o,original:n,originalCaption:r,isFirst:s,isTabStop:c,isExplainedBelow:l}=t,{timeline:m,isGroup:f,mayWrite:u,members:p,onShowOriginal:h}=t,{key:w,isOwn:v,replyTo:k,retracted:g,error:b}=e,{name:S,address:C}=_(e),F=f&&s&&!v,[N]=lt(e),X=At=>ze(At,e,o),Ct=()=>Be(e);function ut(At){Mt()&&!At.target.closest("a, button, input, video")&&X(At)}return q(()=>a`
        <article
            class=${W("message",{own:v,first:s})}
            style=${N&&te(N)}
            data-key=${w}
            data-caption=${o?.key}
        >
            <${je} messages=${[e]} timeline=${m} />
            ${F&&a`<${nt} address=${C} name=${S} size="small" />`}
            <div class="message-body">
                <div class=${W("bubble",{"has-file":N})} onClick=${ut} ...${Oe(X)}>
                    <bdi class=${F?"author":"unseen"} style=${Le(C??S)}>${S}</bdi>
                    <${En} message=${e} />
                    ${e.isForwarded&&a`<small class="forwarded"><${P} name="Forward" />${i.forwarded}</small>`}
                    ${k&&a`
                        <button class="quote" onClick=${()=>h(e)}>
                            <${to} message=${n} caption=${r} reply=${e} />
                        </button>
                    `}
                    <${uc} ...${{message:e,caption:o,timeline:m,isExplainedBelow:l}} />
                    <${fc} message=${o??e} members=${p} />
                </div>
                <${An} parts=${[e,o]} />
                <${Oo} message=${e} mayWrite=${u} />
                ${o&&a`<${Oo} message=${o} mayWrite=${u} />`}
                ${b&&a`<${pc} message=${e} />`}
            </div>
            ${!g&&a`
                <div class="message-tools">
                    ${u&&Ao(e,f)&&a`<${O} icon="Reply" label=${i.reply} tabindex="-1" onClick=${Ct} />`}
                    <${it}
                        icon="Ellipsis"
                        label=${i.messageOptions}
                        tabindex=${c?0:-1}
                        onClick=${X}
                    />
                </div>
            `}
        </article>
    `,[e,o,n,r,N,f,s,c,l,u,p,S])}function uc({message:t,caption:e,timeline:o,isExplainedBelow:n}){let{retracted:r,unsupported:s,invitesTo:c,file:l,text:m}=t;if($(d().people.blocked),t.call)return a`<${ur} message=${t} call=${t.call} />`;let f=c&&a`<p><button class="link" onClick=${()=>so(c)}>${i.openGroup}</button></p>`;if(r||s||t.acceptsInvitation||kt(t)||!(l||m)){let u=s==="call"?i.callHint:r?.reason;return a`
            <span class="notice">
                <${re} message=${t} />
                ${u&&a`<small>${u}</small>`}
                ${s==="encrypted"&&!n&&a`<${Sn} message=${t} />`}
            </span>
            ${f}
        `}return a`
        ${lt(t).map(u=>a`<${Pi} file=${u} message=${t} timeline=${o} />`)}
        ${[t,e].map(u=>u?.text&&a`<${Hi} message=${u} />`)}
        ${f}
    `}function fc({message:t,members:e}){let{isEdited:o,isOwn:n,retracted:r,time:s,state:c}=t;return a`
        <span class="stamp">
            ${o&&!r&&a`<span>${i.edited}</span>`}
            <${Cn} message=${t} />
            <time>${Ie(s)}</time>
            ${n&&(!r||c==="queued")&&a`<${Ge} ...${vr(t,e)} />`}
        </span>
    `}function pc({message:t}){let e=d().conversation(t.conversation),o={failed:i.notSent,unconfirmed:i.unconfirmed},n=async()=>await Jn(t)&&e.retry(t);return a`
        <div class="failure" role="alert">
            <p>
                <b>${o[t.state]??i.changeFailed}</b>
                <br />
                ${jt(t.error)}
            </p>
            <button class="link" onClick=${()=>A(n())}>${i.retry}</button>
            <button class="link" onClick=${()=>A(e.discard(t))}>${i.discard}</button>
        </div>
    `}var dc=3e5,$c=1e3,hc=100,gc=1.9,wc=1.2;function Qo(t,{isOwn:e,nickname:o,sender:n,time:r}){return!t||Ce(t)||It(t.time)!==It(r)?!1:t.isOwn===e&&(e||t.nickname===o&&t.sender===n)&&r-t.time<dc}function Vi(t){if(!t?.file||t.text||t.replyTo||t.error||t.isForwarded||!t.encryption&&oe(t.conversation))return!1;let{file:e}=t;return lt(t).length===1&&(e.url?Ne(e):V(e)?.kind==="photo")}function bc(t){let e=[],o=1/0;for(let n of t)o>=gc&&(e.push([]),o=0),e[e.length-1].push(n),o+=Kn(n.file);return o<wc?[...e.slice(0,-2),e.slice(-2).flat()]:e}function vc(t,e){if(!e||e.error&&!t.error||!t.retracted&&!!e.encryption!=!!t.encryption)return;let o=t.retracted&&e.retracted?.by===t.retracted.by&&e.time-t.time<$c;return e.captionOf===t.key||o&&Qo(t,e)?e:void 0}function ji(t,{start:e,end:o},n,r){let s=u=>{let[p,h]=[t[u-1],t[u]];return Vi(h)&&Vi(p)&&Qo(p,h)&&h.key!==n},c=e;for(;c>e-hc&&s(c);)c--;let l=t.slice(c,o).filter(u=>!u.retracted&&!Ce(u)).at(-1);function m(u,p,h,w){let v=u.replyTo?.key&&t.find(({key:k})=>k===u.replyTo?.key);return a`
            <${Wi}
                key=${u.key}
                originalCaption=${v&&Zt(v,t)?.text}
                isExplainedBelow=${xn(u,w)}
                isTabStop=${(h??u)===l}
                ...${{message:u,caption:h,original:v,isFirst:p,...r}}
            />
        `}let f=[];for(let u=c,p=c+1;u<o;u=p++){let[h,w]=[t[u-1],t[u]],{key:v,time:k,isOwn:g}=w;for(;p<o&&s(p);)p++;let b=t.slice(u,p),S=b.length===1?vc(w,t[p]):void 0;S&&p++,(!h||It(h.time)!==It(k))&&f.push(a`<h3 key="day ${v}" class="day">${Qt(k)}</h3>`);let C=v===n||S?.key===n;C&&f.push(a`<h3 key="unread" class="unread-line">${i.unreadMessages}</h3>`);let F=C||!Qo(h,w);Ce(w)?f.push(a`<${Mi} key=${v} message=${w} />`):b.length===1?f.push(m(w,F,S,t[p])):f.push(a`
                <div key="album ${v}" class=${W("album",{own:g,first:F})}>
                    <${je} messages=${b} timeline=${r.timeline} />
                    ${r.isGroup&&F&&!g&&a`<${yc} message=${w} />`}
                    ${bc(b).map(N=>a`<div class="album-row">${N.map(X=>m(X,!1))}</div>`)}
                </div>
            `)}return f}function yc({message:t}){let{name:e,address:o}=_(t);return a`
        <${nt} address=${o} name=${e} size="small" />
        <bdi class="author" style=${Le(o??e)} aria-hidden="true">${e}</bdi>
    `}var kc=20,xc=Ee(".select input, .message:not(:has(.select)) [aria-haspopup], .event button");async function Sc(t,e){for(let o=0;o<kc;o++){let n=t.get().messages.find(r=>r.key===e.key)?.replyTo?.key;if(n)return n;await t.loadOlder()}throw new st(i.originalMissing)}function Ec(t,e){let o=$(t),n=()=>o.messages.filter(({ids:r})=>!r.stanza);return q(()=>e&&o.error?{...o,messages:n(),hasOlder:!1}:o,[o,e])}function Ki({summary:t,place:e,onShowNewest:o}){let{timeline:n,scroller:r,unread:s}=e,c=Q(),l=Ec(n,t.left);if(e.destination&&!l.isLoading){let N=Oc(l.messages,e.destination);e.unfolded.add(N),r.goTo(N,!0),e.destination=void 0}let m=Ai(e,t,l);e.seeksMention&&!s.isOpening&&(e.seeksMention=!1,h());let f=q(()=>({...m.state,messages:xi(m.state.messages)}),[m.state]),u=Si(n,f,r,m.markSeen);function p(){if(!s.isLineBelow(r.bottomKey))return o();r.goTo(s.line,!1),c()}function h(){let N=d().conversation(t.address),X=s.unseen.find(Ct=>N.mentionsUser(Ct));return X&&r.goTo(X.key,!0),!!X}function w(){f.hasNewer?Oi(t.address):h()?c():p()}let v=D(null);function k(){for(let N of v.current?.getAnimations()??[])N.currentTime=0;u.onScroll()}let g=q(()=>N=>{A(Sc(n,N).then(X=>r.goTo(X,!0))).then(c)},[]),{address:b,isGroup:S}=t,C=H(b).get(),F={timeline:n,isGroup:S,mayWrite:!xt(b),members:C,onShowOriginal:g};return a`
        <div class=${W("history",{"of-group":S})}>
            <div
                ref=${r.element}
                class="log"
                role="log"
                aria-live="off"
                aria-label=${i.messages}
                tabindex="0"
                onScroll=${k}
                onKeyDown=${xc}
            >
                <div class="log-content">
                    ${f.hasOlder&&a`<${zi} ...${u} />`}
                    <${Cc} state=${f} left=${t.left} />
                    ${ji(f.messages,u,s.line,F)}
                    ${C.length===1&&!t.left&&a`
                        <div class="first-steps"><${Wo} group=${b} /></div>
                    `}
                    ${f.hasNewer&&a`<${zi} ...${u} />`}
                </div>
            </div>
            ${u.day&&a`<p ref=${v} class="day floating" aria-hidden="true">${u.day}</p>`}
            ${!r.isAtEnd&&a`
                ${t.mentioned&&a`
                    <div class="to-mention">
                        <${O} icon="AtSign" label=${i.toMention} onClick=${w} />
                    </div>
                `}
                <div class="to-newest">
                    ${t.unread>0&&a`<${Vo} count=${t.unread} />`}
                    <${O} icon="ChevronDown" label=${i.toNewest} onClick=${p} />
                </div>
            `}
        </div>
    `}function Oc(t,e){let o=t.filter(({time:r})=>r<=e.time).reverse();return(t.find(({key:r})=>r===e.key)??o.find(({text:r})=>r===e.text)??o[0])?.key??e.key}function zi({hasFailed:t,retry:e}){return a`
        <div class="edge">
            ${t?a`<button class="button" onClick=${e}>${i.loadMore}</button>`:a`<${Y} />`}
        </div>
    `}function Cc({state:{isLoading:t,error:e,messages:o},left:n}){let r=$(d().status).state==="offline";return t?r?a`<${j} icon="WifiOff" text=${i.historyOffline} />`:a`<${Y} />`:e?a`<${j} icon="Info" text=${n?i.membersOnly:i.noHistory} />`:o.length===0&&a`<${j} icon="MessageCircle" text=${i.sayHello} />`}var Ac=1e3;function Tc({address:t,isGroup:e,left:o}){let{state:n}=$(d().status);$(H(t)),y(()=>{if(!e||o||n!=="online")return;let r=0,s=()=>{r=0,gt(t).catch(console.warn)};s();let c=m=>{(m===t||H(t).get().some(u=>u.address===m))&&(r||=setTimeout(s,Ac))},l=[d().groups.onMembers(c),d().people.onProfile(c)];return()=>{for(let m of l)m();clearTimeout(r)}},[e,o,n])}function Mc(){let t=D(null),e=D(document.activeElement).current;return y(()=>(t.current?.contains(document.activeElement)||t.current?.focus(),()=>{!z.get().address&&e instanceof HTMLButtonElement&&e.focus({preventScroll:!0})}),[]),t}function Xi({summary:t,around:e}){let{address:o}=t,n=Ci(o,e),{timeline:r,scroller:s}=n;$(d().people.blocked);let c=Q(),l=Mc();Tc(t);function m(){if(r.get().hasNewer)return ce(o),R(o);s.goToEnd(),c()}let f=xt(o),u={timeline:r,onShowNewest:m};return a`
        <section ref=${l} class="chat" tabindex="-1" aria-label=${ft(o,t.name)} onKeyDown=${_r}>
            <${dr} timeline=${r}><${vi} summary=${t} /><//>
            <${Ye} />
            <${no} />
            <${Ki} key=${n} summary=${t} place=${n} onShowNewest=${m} />
            ${f?a`<${Lc} summary=${t} obstacle=${f} />`:a`<${ti} address=${o} ...${u} />`}
            <${Ti} address=${o} />
        </section>
    `}function Lc({summary:{address:t,mayRejoin:e},obstacle:o}){let n=(r,s)=>a`<button class="button" onClick=${()=>A(s(t))}>${r}</button>`;return a`
        <div class="read-only">
            <p role="status">${i[o]}</p>
            ${o==="youBlocked"&&n(i.unblock,Me)}
            ${o==="notMember"&&e&&n(i.rejoin,r=>d().groups.join(r))}
        </div>
    `}var Jo=()=>L(i.newChat,()=>a`<${Pc} />`,"tall");function Pc(){let[t,e]=x(""),{found:o,isLoading:n}=de(t.trim()),r=$(Ot);return a`
        <${vt} label=${i.nameOrUsername} value=${t} onChange=${e} autofocus=${!Mt()} />
        <div class="picker">
            ${!t&&a`
                <${T} icon="Users" label=${i.newGroup} onClick=${ve} />
                <${T} icon="AtSign" label=${i.joinGroup} onClick=${ni} />
                ${r&&a`<${T} icon="UserPlus" label=${i.invite} onClick=${()=>_t()} />`}
            `}
            <${ne} people=${o} />
            ${t&&o.length===0&&a`<${xo} query=${t} isLoading=${n} onTry=${R} />`}
        </div>
    `}function po(){return a`
        <div class="first-steps">
            <${T} icon="Search" label=${i.findPerson} onClick=${Jo} />
            <${T} icon="Users" label=${i.newGroup} onClick=${ve} />
            ${$(Ot)&&a`<${T} icon="UserPlus" label=${i.invite} onClick=${()=>_t()} />`}
        </div>
    `}var Zo="eiderSilent";var Ic=[[660,0],[990,.09]],qi=.25,$t,tn=-1/0,le=()=>localStorage.getItem(Zo)===null;function Yi(){le()?localStorage.setItem(Zo,"true"):localStorage.removeItem(Zo),$o(),en()}function $o(){$t||!le()||!globalThis.AudioContext||($t=new AudioContext,$t.resume().then(Qi,console.warn))}function Qi(){performance.now()-tn>=2e3/2&&$t?.suspend().catch(console.warn)}function en(){if(!(!$t||!le()||performance.now()-tn<2e3)){tn=performance.now(),$t.resume().catch(console.warn);for(let[t,e]of Ic){let o=$t.currentTime+e,n=new OscillatorNode($t,{frequency:t}),r=new GainNode($t);r.gain.setValueAtTime(.12,o),r.gain.exponentialRampToValueAtTime(.001,o+qi),n.connect(r).connect($t.destination),n.start(o),n.stop(o+qi)}setTimeout(Qi,2e3)}}function Ji(){let{groups:t,people:e}=d(),o=$(t.invitations),n=$(e.requests);return o.length+n.length===0?null:a`
        <ul aria-label=${i.requests}>
            ${o.map(r=>a`<${Rc} key=${r.group} ...${r} />`)}
            ${n.map(r=>a`
                <li key=${r} class="request">
                    <div class="row"><${et} address=${r} detail=${E(i.wantsContact,{address:r})} /></div>
                    <${Zi}
                        accept=${()=>e.add(r).then(()=>R(r))}
                        decline=${()=>e.remove(r)}
                    />
                </li>
            `)}
        </ul>
    `}function Rc({group:t,name:e=i.group,from:o}){let{groups:n}=d(),r=E(i.invitedBy,{name:ft(o)});return a`
        <li class="request">
            <div class="row"><${et} name=${e} detail=${r} isGroup /></div>
            <${Zi}
                accept=${()=>n.join(t).then(()=>fe(t))}
                decline=${()=>n.leave(t)}
            />
        </li>
    `}function Zi({accept:t,decline:e}){return a`
        <div class="buttons">
            <button class="button" onClick=${()=>A(e())}>${i.decline}</button>
            <button class="button primary" onClick=${()=>A(t())}>${i.accept}</button>
        </div>
    `}var Nc=8,Dc=20,Bc=Ee("input, button.row");function Fc(t){rt(t,i.menu,[{icon:"Users",label:i.newGroup,run:ve},Ot.get()&&{icon:"UserPlus",label:i.invite,run:_t},{icon:"Smile",label:i.profile,run:bo},{icon:le()?"BellOff":"Bell",label:le()?i.soundOff:i.soundOn,run:Yi},{icon:"KeyRound",label:i.account,run:()=>open(_n(),"_blank","noopener")},{icon:"LogOut",label:i.logOut,isDanger:!0,run:Un}])}function ts(){let[t,e]=x(""),{address:o}=d();return Xt(t!=="",()=>e("")),a`
        <section class="sidebar" aria-label=${i.chats} onKeyDown=${Bc}>
            <div class="bar">
                <button class="icon-button" aria-label=${i.profile} title=${i.profile} onClick=${bo}>
                    <${nt} address=${o} name=${ft(o)} size="small" />
                </button>
                <h2>${i.chats}</h2>
                <${O} icon="SquarePen" label=${i.newChat} onClick=${Jo} />
                <${it} label=${i.menu} onClick=${Fc} />
            </div>
            <${vt} label=${i.search} value=${t} onChange=${e} />
            <${Ye} />
            <${no} />
            <${On} />
            <div class="sidebar-content">
                ${t.trim()?a`<${$i} query=${t.trim()} onOpen=${()=>e("")} />`:a`<${_c} />`}
            </div>
            <${Nn} isDismissible />
        </section>
    `}function _c(){let[t,e]=x(!1),o=$(d().conversations),n=$(d().groups.invitations),r=o?.filter(l=>l.archived)??[];if(y(()=>e(!1),[r.length===0]),Xt(t,()=>e(!1)),!o)return a`<${Gc} />`;if(t)return a`
            <${T} icon="ArrowLeft" label=${i.allChats} onClick=${()=>e(!1)} />
            <h3>${i.archived}</h3>
            <${ye} chats=${r} label=${i.archived} />
        `;let s=n.map(({group:l})=>l),c=o.filter(l=>!l.archived&&!(l.left&&s.includes(l.address)));return a`
        ${r.length>0&&a`
            <${T}
                icon="Archive"
                label="${i.archived} (${r.length})"
                onClick=${()=>e(!0)}
            />
        `}
        <${Ji} />
        <${ye} chats=${c} />
        ${o.length<Nc&&a`<${Uc} conversations=${o} />`}
    `}function Uc({conversations:t}){let e=$(d().people.contacts);if(e.length+t.length===0)return a`<${j} icon="MessageCircle" text=${i.noChats}><${po} /><//>`;let o=e.filter(n=>!t.some(({address:r})=>r===n.address));return a`<${ne} people=${o.slice(0,Dc)} />`}function Gc(){return a`
        <div class="skeleton" role="progressbar" aria-label=${i.loading}>
            ${Array.from({length:6},()=>a`
                    <div class="row">
                        <span class="avatar"></span>
                        <span class="row-text"></span>
                    </div>
                `)}
        </div>
    `}function es({muted:t,mentionsOnly:e},o,{hasFocus:n,isChatOpen:r,mayNotify:s}){if(!(t||e&&!o||n&&r))return!n&&s?"notification":"sound"}var os=t=>t.filter(({muted:e,mentioned:o})=>e&&o).length,ho=class{#t;find(e){let o=this.#t,n=e.flatMap(({reaction:s})=>s?.id??[]),r=e.filter(({reaction:s})=>s&&o&&!o.has(s.id));return this.#t=new Set([...[...o??[]].slice(-5e3),...n]),r}};var ns=()=>globalThis.Notification?.permission==="granted"&&!!ot.get()?.isTrusted;async function on(t,e){document.hasFocus()||!ns()||await Rn(async o=>{await o.showNotification(t,{icon:"icon.png",...e});for(let n of await o.getNotifications({tag:e.tag}))n.body!==e.body&&n.close()})}function rs(t,e,o){let{address:n,name:r,isGroup:s}=t,c=es(t,e,{hasFocus:document.hasFocus(),isChatOpen:z.get().address===n,mayNotify:ns()}),l={body:o,tag:n,renotify:!0,data:{jid:n,isRoom:s}};return c==="sound"&&en(),c==="notification"&&on(M(n,r),l).catch(console.warn),c}function Hc(t){if(t.call&&er())return;let e=B(t.conversation),{text:o}=Dt(t),n=d().conversation(e.address).mentionsUser(t);rs(e,n,e.isGroup?`${_(t).name}: ${o}`:o)}function Wc(){let{conversations:t,isListCurrent:e}=d(),o=new ho;function n(){if(e.get())for(let s of o.find(t.get()??[])){if(s.unread>0&&!document.hasFocus())continue;let c=We(s);rs(s,!1,c)==="sound"&&G(c)}}n();let r=[t.subscribe(n),e.subscribe(n)];return()=>r.forEach(s=>s())}function Vc(){let{invitations:t}=d().groups,e=t.get();return t.subscribe(o=>{for(let{group:n,name:r,from:s}of o){if(e.some(m=>m.group===n&&m.name===r))continue;let c=E(i.invitedBy,{name:M(s)}),l=e.some(m=>m.group===n);on(r??i.group,{body:c,tag:n,silent:l}).catch(console.warn)}e=o})}function jc(){let{requests:t}=d().people,e=new Set(t.get());return t.subscribe(o=>{for(let n of o.filter(r=>!e.has(r))){e.add(n);let r=E(i.wantsContact,{address:n});on(M(n),{body:r,tag:`request ${n}`}).catch(console.warn)}})}function is(){y(()=>d().onMessage(Hc),[]),y(()=>d().onRetraction(e=>Te(e).catch(console.warn)),[]),y(Wc,[]),y(Vc,[]),y(jc,[]);let{value:t}=Z(()=>navigator.permissions.query({name:"notifications"}),[]);I(window,"click",$o),I(window,"keypress",$o),I(t,"change",()=>Ae().catch(console.warn))}function ss(){let t=$(d().conversations)??[],e=$(d().groups.invitations).length+$(d().people.requests).length,o=t.reduce((r,{muted:s,unread:c})=>r+(s?0:c),e),n=o+os(t);y(()=>(document.title=n>0?`(${n>99?"99+":n}) ${i.title}`:i.title,navigator.setAppBadge?.(o).catch(console.warn),()=>{document.title=i.title}),[o,n])}function _v(){let t=$(ot),[e]=an(o=>reportError(o));return e?a`
            <main class="login">
                <h1 class="unseen">${i.title}</h1>
                <${j} icon="CircleAlert" text=${i.failed}>
                    <button class="button primary" onClick=${()=>location.reload()}>${i.retry}</button>
                <//>
            </main>
        `:a`
        <${t?zc:Br} key=${t} />
        <${hn} />
    `}function zc(){let{address:t,around:e}=$(z);$(d().conversations),y(()=>d().people.onProfile(kn),[]),y(()=>{Nr()},[]),Hn(),is(),ss(),me(ei),me(Ae),I(window,"keydown",fn),I(window,"online",d().reconnect),I(window,"offline",Mr),I(document,"visibilitychange",()=>document.hidden||d().reconnect()),I(window,"beforeunload",s=>{!ot.get()?.isTrusted&&d().unsent.get().length>0&&s.preventDefault()});let o=D(!1),n=$(d().isListCurrent);($(d().status).state==="offline"||n)&&(o.current=!0);let r=o.current&&t&&B(t);return a`
        <${or} />
        <main class=${W("messenger",{"has-chat":r})}>
            <h1 class="unseen">${i.title}</h1>
            <${ts} />
            ${r?a`<${Xi} key=${t} summary=${r} around=${e} />`:a`<${Kc} />`}
            <${zr} />
        </main>
    `}function Kc(){let{address:t}=$(z);return!$(d().conversations)||t?a`<div class="welcome"><${Y} /></div>`:a`
        <div class="welcome">
            <img src="icon.svg" alt="" width="88" height="88" />
            <h2>${i.welcome}</h2>
            <p>${i.welcomeHint}</p>
            <${po} />
            <small>${i.privacy}</small>
        </div>
    `}export{Nt as a,de as b,xo as c,cr as d,_e as e,Eo as f,ge as g,Dt as h,Ve as i,fr as j,ps as k,ds as l,ze as m,qe as n,Do as o,Lr as p,Pr as q,on as r,Tu as s,_v as t};
