import{$b as wt,$c as Zn,Ac as Pe,Ad as hr,Ba as S,Bb as Z,Bc as lt,Bd as wr,Ca as Ft,Cb as Mt,Cc as Xn,Cd as ut,Da as k,Db as Jt,Dc as ne,Dd as ft,Ea as B,Eb as Tt,Ec as Pt,Ed as _e,Fa as z,Fb as An,Fc as Ie,Ga as vn,Gb as q,Gc as _,Gd as gr,Ha as a,Hc as zn,Hd as br,Ia as U,Ib as F,Ic as Wt,Id as Oo,Ja as et,Jb as ue,Jd as Co,K as an,Ka as $,Kb as Yt,Kc as kt,Kd as yr,L as cn,La as D,Lc as Qn,Ld as vr,M as St,Ma as Q,Mb as Mn,Mc as Re,Md as kr,N as ln,Na as qt,Nb as Tn,Nc as re,Nd as xr,O as mn,Oa as at,Ob as Ln,Oc as Ne,Od as Sr,P as un,Pa as d,Pb as I,Pc as Jn,Pd as Or,Q as fn,Qa as Bt,Qb as tt,Qc as It,R as pn,Ra as kn,Rb as Pn,Rc as ie,Rd as Cr,Sa as M,Sb as In,Ta as Xt,Tb as Ut,Ua as zt,Ub as Rn,Va as xn,Vb as Ae,Vc as se,Wa as vt,Wb as Nn,Wc as Yn,Xa as ke,Xb as Dn,Ya as J,Yb as Fn,Za as Sn,Zb as Bn,Zc as bo,_a as On,_b as T,_c as yo,ab as xe,ac as Gn,ad as tr,bb as Se,bc as _n,bd as er,cb as Ot,cc as Ht,cd as or,db as Gt,dc as Zt,dd as nr,eb as i,ec as Un,ed as rr,fc as Hn,fd as ir,gb as O,gc as Wn,gd as sr,hb as Oe,hc as jn,hd as ar,ib as it,ic as Lt,id as cr,jb as Ct,jc as Me,jd as lr,kb as Et,kc as W,kd as mr,lb as G,lc as ot,ld as ur,mb as L,mc as te,md as fr,nb as At,nc as Te,nd as vo,ob as H,oc as Le,od as pr,pb as N,pc as Vn,pd as ko,qa as dn,qb as C,qc as ee,qd as De,ra as $n,rb as A,rd as xo,sa as hn,sb as Y,sc as oe,sd as Fe,ta as wn,tb as K,td as dr,ua as gn,ub as Qt,uc as Kn,ud as Be,vb as _t,vc as qn,vd as mt,wb as Cn,wc as j,wd as rt,xb as En,xc as X,xd as Ge,ya as bn,yb as Ce,yc as ct,yd as So,za as yn,zb as Ee,zc as nt,zd as $r}from"./chunk-DHHZL2AB.js";var Rt=Xt(()=>U(void 0)),Ue=t=>Rt(t.conversation).set({kind:"reply",message:t});function He(t){let{conversation:e,text:o,mentions:n}=t;Rt(e).set({kind:"edit",message:t,text:o,mentions:n})}var Er=t=>({text:t.text,chosen:t.mentions,setText:(e,o=ln(t,e))=>Rt(t.message.conversation).set({...t,text:e,mentions:o})});var We=t=>t.offsetTop+t.offsetHeight,je=class{element={current:null};isAtEnd=!0;bottomKey;#t=!1;#e=!0;#s=0;#n="";#o;#r;goTo(e,o){this.#r={key:e,isHighlighted:o}}goToEnd(){this.measure(),this.isAtEnd=!0}holdTop(e){this.measure();let o=this.#i(e);o&&(this.isAtEnd=!1,this.#o={key:e,edge:o.offsetTop,isTop:!0})}detach(){this.#t=!0}get isFollowing(){return this.isAtEnd&&!this.#r}get anchorKey(){return this.#o?.key}beforeDrawing({messages:e,hasNewer:o}){this.measure();let n=this.#r?.key??(this.isAtEnd?void 0:this.#o?.key),r=n?e.findIndex(m=>m.key===n):-1;this.#t&&r<0&&(this.isAtEnd=!0);let s=e.length-140,c=Math.max(0,r<0?s:Math.min(r-55,s)),l=Math.min(e.length,c+140);return this.#e=l===e.length&&!o,{start:c,end:l}}measure(){if(!this.element.current||this.#t||this.#o?.isTop)return;let{scrollTop:e,scrollHeight:o,clientWidth:n,clientHeight:r}=this.element.current,s=`${n} ${r}`;o-e-r<24?this.isAtEnd||=this.#e:e<this.#s&&s===this.#n&&(this.isAtEnd=!1);let c=this.#a(),l=c.find(p=>We(p)>e),m=p=>Math.min(p.offsetTop+28,We(p))<=e+r,{key:u,caption:f}=c.filter(m).at(-1)?.dataset??{};this.#o=l&&{key:l.dataset.key,edge:We(l)},this.bottomKey=f??u,this.#s=e,this.#n=s}restore(){let e=this.element.current;if(!e)return;let[o,n]=[this.#i(this.#r?.key),this.#i(this.#o?.key)];if(o)this.isAtEnd=!1,e.scrollTop=o.offsetTop-e.clientHeight/3,this.#r?.isHighlighted&&o.animate({background:["var(--highlight)","transparent"]},3e3);else if(this.isAtEnd)e.scrollTop=e.scrollHeight;else if(n&&this.#o){let{edge:r,isTop:s}=this.#o,c=(s?n.offsetTop:We(n))-r;(c!==0||this.#t)&&(e.scrollTop=this.#s+c)}this.#r=this.#o=void 0,this.#t=!1,this.measure()}get topKey(){return this.isAtEnd||this.#s<24?void 0:this.#o?.key}nearEdges(){let{scrollTop:e=0,scrollHeight:o=0,clientHeight:n=0}=this.element.current??{};return{top:e<700,bottom:o-e-n<700}}#i(e){return e?this.#a().find(({dataset:o})=>o.key===e||o.caption===e):void 0}#a(){return[...this.element.current?.querySelectorAll("[data-key]")??[]]}};var Ws=3e5,Eo=class{scroller=new je;unread=new Nn;unfolded=new Set;seeksMention=!1;#t;constructor(e,o){this.around=o,this.destination=o,this.timeline=o?d().conversation(e).timeline({around:o,...In}):Ut(e)}get isLongLeft(){return this.#t!==void 0&&Date.now()-this.#t>Ws}enter(){this.#t!==void 0&&(this.unread.reopen(!this.isLongLeft),this.#t=void 0)}leave(){this.#t=Date.now(),this.scroller.detach()}},pt=new Map;at.subscribe(()=>pt.clear());function ae(t){let e=pt.get(t);e?.around&&e.timeline.close(),pt.delete(t)}function Ar(t,e){let o=pt.get(t);o&&(e&&e!==o.around||o.isLongLeft&&M(t).unread>0||!o.around&&o.timeline!==Ut(t))&&ae(t);let r=pt.get(t)??new Eo(t,e);return pt.delete(t),pt.set(t,r),pt.size>Pn&&ae([...pt.keys()][0]),r.enter(),r}var dl=t=>pt.get(t)?.unread.line??"";function Mr(t){ae(t),Ar(t).seeksMention=!0,F(t)}function Tr(t,e){let o=Ar(t,e);return k(()=>()=>{o.leave(),!(!o.timeline.get().error||pt.get(t)!==o)&&(ae(t),o.around||Rn(t))},[o]),o}function Ve({conversation:t,key:e}){let o=pt.get(t),n=et(),r=!!o?.unfolded.has(e);function s(c){o?.unfolded[c?"add":"delete"](e),c&&o?.scroller.holdTop(e),n()}return[r,s]}var Ao=250;function fe(t){let{people:e,conversations:o}=d(),n=(o.get()??[]).filter(({isGroup:f,address:p})=>!f&&zt(p)),{value:r=[],isLoading:s}=Q(()=>e.find(t),[t],t?Ao:0),l=[...[...$(e.contacts),...n,...r].filter(({address:f,name:p})=>St(`${T(f,p)} ${f.split("@")[0]}`,t)),...s?[]:r];zt(vt(t))&&l.push({address:vt(t)});let m=new Map;for(let{address:f,name:p}of l)m.set(f,m.get(f)??p);let u=[...m].map(([f,p])=>({address:f,name:p}));return u.sort((f,p)=>T(f.address,f.name).localeCompare(T(p.address,p.name),Gt)),{found:u,isLoading:s}}function ce({people:t,onOpen:e}){return t.length===0?null:a`
        <h3>${i.people}</h3>
        <ul aria-label=${i.people} onClick=${e}>
            ${t.map(({address:o,name:n})=>a`
                <li key=${o}>
                    <button class="row" onClick=${()=>F(o)}>
                        <${rt} address=${o} name=${n} />
                    </button>
                </li>
            `)}
        </ul>
    `}function Mo({query:t,isLoading:e,onTry:o}){if(e)return a`<${Y} />`;let n=`${ke(vt(t))}@${xn(d().address)}`;return a`
        <${K} icon="Search" text=${t?i.nobodyFound:i.typeName}>
            ${zt(n)&&a`
                <button type="button" class="button" onClick=${()=>o(n)}>
                    ${O(i.tryAddress,{address:n})}
                </button>
            `}
        <//>
    `}function Lr(t,e){let o=d().people.contacts.get().filter(({address:r})=>!e.includes(r));return[...new Set(o.flatMap(({groups:r=[]})=>r))].filter(r=>St(r,t.trim())).sort((r,s)=>r.localeCompare(s,Gt,{numeric:!0})).map(r=>({name:r,people:o.filter(({groups:s})=>s?.includes(r))})).filter(({people:r})=>r.length>1)}function js({query:t,selected:e,excluded:o,onChange:n}){return Lr(t,o).map(({name:r,people:s})=>{let c=e.filter(u=>!s.some(({address:f})=>f===u.address)),l=e.length-c.length===s.length,m=s.map(({address:u,name:f})=>({address:u,name:f}));return a`
            <label key="team ${r}" class="row">
                <${mt} name=${r} isGroup size="medium" />
                <span class="row-text">
                    <bdi class="name">${O(i.everybodyIn,{name:r})}</bdi>
                    <span class="detail">${O(i.peopleCount,{count:s.length})}</span>
                </span>
                <input type="checkbox" checked=${l} onChange=${()=>n(l?c:[...c,...m])} />
            </label>
        `})}function pe({selected:t,onChange:e,excluded:o=[],suggested:n=[],label:r=i.members,offersTeams:s}){let[c,l]=S(""),{found:m,isLoading:u}=fe(c.trim()),f=n.filter(({address:y,name:b})=>St(T(y,b),c.trim())),p=m.filter(y=>!f.some(({address:b})=>b===y.address)),h=[...f,...p].filter(({address:y})=>!o.includes(y)),g=y=>t.some(({address:b})=>b===y.address);function w(y){e(y),l("")}let v=y=>w(g(y)?t.filter(({address:b})=>b!==y.address):[...t,y]);return a`
        <${Tt} label=${i.nameOrUsername} value=${c} onChange=${l} />
        <div class="picker" role="group" aria-label=${r}>
            ${s&&a`<${js} ...${{query:c,selected:t,excluded:o}} onChange=${w} />`}
            ${h.map(y=>a`
                <label key=${y.address} class="row">
                    <${rt} ...${y} detail=${y.isGroup?i.group:void 0} />
                    <input type="checkbox" checked=${g(y)} onChange=${()=>v(y)} />
                </label>
            `)}
            ${h.length===0&&!(s&&Lr(c,o).length>0)&&a`<${Mo} query=${c} isLoading=${u} onTry=${l} />`}
        </div>
        <div class="chips">
            ${t.map(y=>a`
                <button type="button" class="chip" onClick=${()=>v(y)}>
                    ${T(y.address,y.name)}
                    <${N} name="X" label=${i.remove} />
                </button>
            `)}
        </div>
    `}var Pr=65e3,Ir=t=>t?{icon:"Video",text:i.videoCall}:{icon:"Phone",text:i.voiceCall};function Rr({address:t}){if(!Oo(t))return null;let e=[!1,!0].map(n=>{let{icon:r,text:s}=Ir(n);return{icon:r,label:s,run:()=>Co(t,n)}}),o=n=>ut(n,i.call,e);return a`
        ${e.map(({icon:n,label:r,run:s})=>a`<${C} icon=${n} label=${r} look="call-kind" onClick=${s} />`)}
        <${C} icon="Phone" label=${i.call} look="call-menu" aria-haspopup="menu" onClick=${o} />
    `}var Nr=({call:t,time:e})=>t&&!t.outcome?e+Pr-Date.now():0;function To(t){let e=Nr(t),o=et();k(()=>{if(e<=0)return;let n=setTimeout(o,Math.min(e,Pr));return()=>clearTimeout(n)})}function Dr(t,e){let{isOwn:o}=t,n=e.outcome??(Nr(t)>0?"ringing":"missed"),r=!o&&(n==="missed"||n==="busy"),s=Ir(e.isVideo),c={ringing:"",missed:o?i.noAnswer:i.callMissed,busy:o?i.callBusy:i.callMissed,declined:i.callDeclined,failed:i.callFailed,answered:e.seconds===void 0?i.callAnswered:It(e.seconds)}[n];return{icon:r?"PhoneMissed":s.icon,text:s.text,detail:c,isMissed:r}}function Fr(t,e){let{icon:o,text:n,detail:r,isMissed:s}=Dr(t,e);return{icon:o,text:s?i.missedCall:r?`${n} · ${r}`:n}}function Br({message:t,call:e}){To(t);let{conversation:o,isOwn:n}=t,{icon:r,text:s,detail:c,isMissed:l}=Dr(t,e),m=()=>Co(o,e.isVideo);return a`
        <div class=${H("call-row",{missed:l})}>
            <${N} name=${r} />
            <p>${s} <small>${c}</small></p>
        </div>
        ${c&&Oo(o)&&a`<button class="link" onClick=${m}>${n?i.callAgain:i.callBack}</button>`}
    `}var de="/me ",Lo={queued:{icon:"Clock",label:"waiting"},sent:{icon:"Check",label:"sent"},delivered:{icon:"CheckCheck",label:"delivered"},read:{icon:"CheckCheck",label:"read"},failed:{icon:"CircleAlert",label:"notSent"},unconfirmed:{icon:"CircleAlert",label:"unconfirmed"}},Po=t=>t.isOwn?T(d().address):_(t).name;function $e(t){let e=W(t)?.kind;return e&&e!=="audio"?i[e]:t.name}function jt(t){let{retracted:e,unsupported:o,invitesTo:n,file:r}=t,s=t.text.startsWith(de)?`${Po(t)} ${t.text.slice(de.length)}`:t.text;return t.pendingChange==="retraction"?{icon:"Ban",text:i.deleting}:e?{icon:"Ban",text:e.by==="moderator"?i.removedByAdmin:i.deleted}:Lt(t)?{icon:"Ban",text:i.youBlocked}:t.call?Fr(t,t.call):o?{icon:o==="call"?"Phone":"Lock",text:i[o]}:t.acceptsInvitation?{icon:"UserPlus",text:i.invitationAccepted}:n?{icon:"Users",text:i.groupInvitation}:r?{icon:W(r)?.icon??"FileText",text:s||$e(r)}:s?{text:s}:{icon:"Info",text:i.unknownContent}}function le({message:t}){$(d().people.blocked),To(t);let{icon:e,text:o}=jt(t);return a`
        ${e&&a`<${N} name=${e} />`}
        <bdi>${o.slice(0,300)}</bdi>
    `}function he({state:t,detail:e}){let{icon:o,label:n}=Lo[t];return a`<span class="state ${t}"><${N} name=${o} label=${e??i[n]} /></span>`}function Ke(t,{address:e,isGroup:o}){return o?t.length>1?i.severalTyping:O(i.nameTyping,{name:Wt(e,t[0])}):i.typing}function qe({address:t,name:e,reaction:o}){let{nickname:n,emojis:r=[]}=o??{},s=n?Wt(t,n):T(t,e);return O(i.reacted,{name:s,emoji:r.join("")})}var Vs=Xt(()=>U([]));function Io(t){try{return new URL(t.replace(/^aesgcm:/i,"https:")).host}catch{return t}}function Gr(t,e){let o=Vs(t),n=Io(e);return{site:n,isAllowed:$(o).includes(n)||Ot(e),allow:()=>o.set([...new Set([...o.get(),n])])}}var Ro={mayBeOvertaken:!0,separateCaption:!0};function _r(t){let{retracted:e,unsupported:o,invitesTo:n,file:r,text:s}=t;return!e&&!o&&!n&&!t.acceptsInvitation&&!Lt(t)&&!!(r?r.url:s)}var Ks=t=>!Te(t)||!Ot(t.url??"");function Xe(t,e){let o=t.map(({message:n,caption:r=n})=>({...n,text:r.text,encryption:n.encryption??r.encryption}));I(i.forward,n=>a`<${Xs} messages=${o} close=${n} onSent=${e} />`,"tall")}async function qs(t){try{return await t,!0}catch(e){return["unconfirmed","closed"].includes(Ct(e))||G(`${i.notForwarded} ${Et(e)}`),!1}}function Xs({messages:t,close:e,onSent:o}){let[n]=S([]),[r,s]=S([]),l={suggested:d().conversations.get()?.filter(({address:u})=>!Pt(u)&&u.includes("@")),excluded:d().people.blocked.get(),label:i.chats};async function m(){if(r.length===0)throw new it(i.chooseChat);for(let[u,{address:f}]of r.entries()){let p=t.find(({encryption:v})=>v),h=await or(p??t[0],f);if(!h)return;let g={...Ro,waitUntilStored:!0,...h},w=d().conversation(f);n.push(...t.map(v=>qs(w.forward(v,g)))),s(r.slice(u+1))}e(),o?.(),G(i.forwarding),Promise.all(n).then(u=>u.every(Boolean)&&G(i.forwarded))}return a`
        <${Z} action=${i.send} onSubmit=${m}>
            <${pe} selected=${r} onChange=${s} ...${l} />
            ${t.flatMap(ot).some(Ks)&&a`<small>${i.locationForwarded}</small>`}
        <//>
    `}var ze=U(void 0),Ur=()=>ze.set(void 0);q.subscribe(Ur);at.subscribe(Ur);function Hr({conversation:t,key:e}){import("./bar-VBXX6K2I.js").then(o=>q.get().address===t&&ze.set({keys:[e],loaded:o}),()=>G(i.unreachable))}function Wr({timeline:t,children:e}){let o=$(ze);return o?a`<${o.loaded.Bar} keys=${o.keys} timeline=${t} />`:e}function Qe(t){let e=$(ze);return e&&a`<${e.loaded.Box} keys=${e.keys} ...${t} />`}var zs=["👍","❤️","😂","😮","😢","🙏"],jr=({reactions:t})=>t.filter(({isOwn:e})=>e).map(({emoji:e})=>e);async function Vr(t,e){let o=jr(t),n=o.includes(e)?o.filter(s=>s!==e):[...o,e],r=n.length>0?await er(t):{};r&&await L(d().conversation(t.conversation).setReactions(t,n,r))}function Kr({message:t,close:e}){let o=jr(t),n=s=>Vr(t,s);function r(s){_e(s,(c,l)=>{l(),n(c)}),e()}return a`
        <div class="quick-reactions" role="group" aria-label=${i.react} onClick=${e}>
            ${zs.map(s=>a`
                <button role="menuitemcheckbox" aria-checked=${o.includes(s)} onClick=${()=>n(s)}>
                    ${s}
                </button>
            `)}
            <${C} role="menuitem" icon="Plus" label=${i.moreEmoji} onClick=${r} />
        </div>
    `}function No({message:t,mayReact:e}){return t.reactions.length===0?null:a`
        <div class="reactions">
            ${t.reactions.map(({emoji:o,senders:n,isOwn:r})=>a`
                <button
                    key=${o}
                    aria-pressed=${r}
                    disabled=${!e}
                    title=${qr(n,t.conversation)}
                    onClick=${()=>Vr(t,o)}
                >
                    <span>${o}</span>
                    <small>${n.length}</small>
                </button>
            `)}
        </div>
    `}function qr(t,e){let{isGroup:o}=M(e);return t.map(n=>o?Wt(e,n):T(n)).join(", ")}function Xr(t,e){let o=e.map(({emoji:n,senders:r})=>a`
            <li class="row">
                ${n}
                <bdi>${qr(r,t)}</bdi>
            </li>
        `);I(i.reactions,()=>a`
            <ul>
                ${o}
            </ul>
        `)}function zr({state:t,readBy:e},o){if(!e||t!=="sent")return{state:t};let n=({address:r,nickname:s})=>e.some(c=>c.address?c.address===r:c.nickname===s);return o.length>0&&o.every(r=>lt(r)||n(r))?{state:"read"}:{state:"delivered",detail:O(i.readByCount,{count:e.length})}}function Qr({conversation:t,readBy:e=[]}){let o=e.map(({address:n,nickname:r})=>a`
        <li class="row">
            <${rt}
                address=${J(t)?n:void 0}
                name=${r&&Wt(t,r)}
            />
        </li>
    `);I(i.readers,()=>a`<ul>${o}</ul>`)}function Do(t){let{conversation:e,isOwn:o,retracted:n,unsupported:r,state:s,file:c,moreFiles:l,text:m}=t;return o&&!n&&!r&&!l&&s!=="failed"&&(!c||!!(c.url&&m))&&!d().conversation(e).isPrivate(t)}function Je({retracted:t,state:e,ids:o},n){return!t&&e!=="failed"&&!!(n?o.stanza:o.origin??o.id)}function Qs(t){I(i.report,e=>{async function o({reason:n,includesText:r}){await d().people.report(t,n,{includesText:!!r}),e(),G(i.reported)}return a`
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
                <${pr} message=${t} />
            <//>
        `})}var Js=({conversation:t,isOwn:e})=>!M(t).left&&!!(e||X(t).get()?.mayModerate);async function Ys(t){for(let e of t)await(e.isOwn?d().conversation(e.conversation).retract(e):d().groups.moderate(e))}function Fo(t,e=t[0].captionOf&&i.deleteCaptionHint){let[o]=t,n=e?`${e} ${i.deleteHint}`:i.deleteHint;tt(i.deleteForAll,Zs(n,o),()=>Ys(t))}function Ye(t,e,o,n){let{conversation:r,isOwn:s,retracted:c}=e;if(c)return;let{isGroup:l}=M(r),{file:m=ot(e)[0],hasReactions:u=!0}=n??{},f=o?[e,o]:[e],p=o??e,h=Lt(e)?"":p.text,g=u?f.flatMap(x=>x.reactions):[],w=_(e).address??"",v=!Pt(r),b=[v&&Je(e,l)&&{icon:"Reply",label:i.reply,run:()=>Ue(e)},_r(e)&&{icon:"Forward",label:i.forward,run:()=>Xe([{message:e,caption:o}])},n?{icon:"Search",label:i.showInChat,run:()=>F(r,{...e})}:{icon:"Check",label:i.select,run:()=>Hr(e)},g.length>0&&{icon:"Smile",label:i.reactions,run:()=>Xr(r,g)},s&&!!e.readBy&&{icon:"CheckCheck",label:i.readers,run:()=>Qr(e)},h!==""&&{icon:"Copy",label:i.copy,run:()=>At(h)},Kn(m)&&{icon:"Image",label:i.copyPhoto,run:()=>qn(m)},!!m?.url&&{icon:"Download",label:i.download,run:()=>oe(m)},v&&Do(p)&&{icon:"Pencil",label:i.edit,run:()=>He(p)},l&&!s&&w!==""&&{icon:"MessageCircle",label:i.writePrivately,run:()=>F(w)},Js(e)&&{icon:"Trash2",label:i.delete,isDanger:!0,run:()=>Fo(f)},!s&&{icon:"Flag",label:i.report,isDanger:!0,run:()=>Qs(p)}];ut(t,i.messageOptions,b,x=>Ie(r)&&Je(e,l)&&u&&a`<${Kr} message=${e} close=${x} />`)}function Zs(t,{conversation:e}){let o=M(e).isGroup?Se(e):xe([d().address,e]),n=`${t} ${i.keptByApps}`;return o?`${n} ${i.keptForAdmins}`:n}function Ze(t){let[e,o]=S("");return Ft(()=>{if(!t)return;let n=t.replace(/^aesgcm:/i,"https:").split("#")[0];fetch(n,{method:"HEAD",credentials:"omit"}).then(({status:r})=>[404,410].includes(r)&&o(t),()=>{})},[t]),e===t}var ta=t=>new Promise(e=>{let o=t.subscribe(({isLoading:n})=>n||e(o()))}),to=class{shown=U(void 0);#t;#e;#s;#n;#o;#r=()=>{};constructor(e,o){this.#t=e,this.#e=e.files,this.#s=o,this.#o=(e.chat??e.files)?.subscribe(()=>this.#c()),this.#c()}async move(e){let o=this.#n=Symbol();try{for(;this.#n===o&&this.#m(e)&&(this.#c(),!!await this.#u(e)););let n=this.#n===o&&this.#l(e);n&&(this.#s={key:n.message.key,url:n.file.url})}finally{this.#n===o&&(this.#n=void 0),this.#c()}}close(){this.#n=void 0,this.#o?.(),this.#r()}#i(e){let o=e?.get().messages.flatMap(c=>this.#t.viewableIn(c).map(l=>({message:c,file:l}))),{key:n,url:r}=this.#s,s=o?.findIndex(c=>c.message.key===n&&c.file.url===r);if(!(!e||!o||s===void 0||s<0))return{...e.get(),all:o,index:s}}#a(){return this.#i(this.#e)??this.#i(this.#t.chat)}#l(e){let o=this.#a();return o?.all[o.index+e]}#m(e){return!!(this.#a()?.[e<0?"hasOlder":"hasNewer"]&&!this.#l(e))}async#u(e){if(this.#e&&this.#i(this.#e))return await(e<0?this.#e.loadOlder():this.#e.loadNewer()),!0;let o=this.#e?.get().isLoading?this.#e:this.#f();if(!o)return!1;await ta(o);let{error:n}=o.get();if(n)throw n;return!!this.#i(o)}#f(){let e=this.shown.get();if(!e)return;this.#r();let o=this.#e=this.#t.openFiles(e.message),n=o.subscribe(()=>this.#c());return this.#r=()=>{n(),o.close()},o}#c(){let e=this.#i(this.#t.chat),o=e??this.#i(this.#e),n=r=>!!this.#l(r)||this.#m(r);this.shown.set(o&&{...o.all[o.index],messages:o.messages,hasReactions:!!e,hasPrevious:n(-1),hasNext:n(1),isSeeking:!!this.#n})}};var ea=4,oa=50,na=t=>d().conversation(t.conversation).timeline({around:t,onlyFiles:!0}),ra=t=>ot(t).filter(e=>e.url&&Te(e));function Jr(t,e){Mn({label:i.photo,look:"dialog viewer",content:o=>a`<${ia} timelines=${t} first=${e} close=${o} />`})}function ia({timelines:t,first:e,close:o}){let n=z(()=>new to({...t,openFiles:na,viewableIn:ra},e),[]),r=$(n.shown),[s,c]=S(1),l=B(null),m=x=>L(n.move(x));if(k(()=>()=>n.close(),[]),k(()=>r?c(1):o(),[r?.message.key,r?.file.url]),k(()=>r&&Rt(r.message.conversation).subscribe(x=>x&&o()),[]),D(window,"keydown",x=>{let E={ArrowLeft:-1,ArrowRight:1}[x.key],P=l.current?.parentElement===[...document.querySelectorAll("dialog")].at(-1);E&&P&&s===1&&!Yr(x)&&m(E)}),!r)return null;let{message:u,file:f,hasPrevious:p,hasNext:h}=r,g=te(u,r.messages),{text:w}=g??u,v=W(f)?.kind==="photo",y=x=>Ye(x,u,g,r),b=(x,E)=>({"aria-disabled":!x,onClick:()=>x&&E()});return a`
        <div ref=${l} class="bar">
            <h2 class="row-text">
                <bdi class="name">${_(u).name}</bdi>
                <span class="detail">${re(u.time)}, ${Re(u.time)}</span>
            </h2>
            ${r.isSeeking&&a`<${Y} />`}
            <${C} icon="Forward" label=${i.forward} onClick=${()=>Xe([{message:u,caption:g}])} />
            <${C} icon="Download" label=${i.download} onClick=${()=>L(oe(f))} />
            <${ft} label=${i.messageOptions} onClick=${y} />
            <${C} icon="X" label=${i.close} autofocus onClick=${o} />
        </div>
        <${aa} key=${f.url} zoom=${s} onZoom=${v?c:void 0} onMove=${m}>
            <${sa} ...${r} isRequested=${f.url===e.url} />
        <//>
        ${w&&a`<p class="viewer-caption" dir="auto">${w.slice(0,300)}</p>`}
        <div class="bar viewer-tools">
            <${C} icon="ChevronLeft" label=${i.previousPhoto} ...${b(p,()=>m(-1))} />
            <${C} icon="ZoomOut" label=${i.zoomOut} ...${b(s>1,()=>c(s/2))} />
            <${C} icon="ZoomIn" label=${i.zoomIn} ...${b(v&&s<ea,()=>c(s*2))} />
            <${C} icon="ChevronRight" label=${i.nextPhoto} ...${b(h,()=>m(1))} />
        </div>
    `}var Yr=({target:t})=>t instanceof HTMLVideoElement;function sa({message:t,file:e,isRequested:o}){let{url:n=""}=e,r=W(e)?.kind==="video",{site:s,isAllowed:c,allow:l}=Gr(t.conversation,n),[m,u]=S(o||!(r&&Ht(n))),[f,p]=S(!1),h=()=>p(!0),g=m&&(c||o),w=Zt(g?n:void 0,h),v=Ze(f?n:void 0);if(f)return a`<${K} icon="CircleAlert" text=${v?i.fileGone:i.cannotShow} />`;if(!g){let y=()=>{l(),u(!0)};return a`
            <${K} icon=${r?"Video":"Image"} text=${e.name}>
                <button class="button" onClick=${y}>${c?i.play:O(i.loadFrom,{site:s})}</button>
            <//>
        `}return w?r?a`<video src=${w} aria-label=${i.video} controls playsinline preload="metadata" onError=${h} />`:a`<img src=${w} alt=${e.name} draggable=${!1} onError=${h} />`:a`<${Y} />`}function aa({zoom:t,onZoom:e,onMove:o,children:n}){let r=B(null),s=B(0),c=r.current,l=c&&{x:(c.scrollLeft+c.clientWidth/2)/c.scrollWidth,y:(c.scrollTop+c.clientHeight/2)/c.scrollHeight};k(()=>{let f=r.current;!f||!l||f.scrollTo(l.x*f.scrollWidth-f.clientWidth/2,l.y*f.scrollHeight-f.clientHeight/2)},[t]);function m({pointerType:f,buttons:p,movementX:h,movementY:g}){f==="mouse"&&p===1&&r.current?.scrollBy(-h,-g)}function u(f){let{clientX:p,isPrimary:h}=f;if(Yr(f))return;let g=s.current-p,w=(window.visualViewport?.scale??1)>1.01;h&&t===1&&!w&&Math.abs(g)>oa&&o(Math.sign(g))}return a`
        <div
            ref=${r}
            class=${H("stage",{zoomed:t>1})}
            style=${{"--zoom":String(t)}}
            role="group"
            aria-label=${i.photo}
            tabindex="0"
            onDblClick=${()=>e?.(t>1?1:2)}
            onPointerDown=${({clientX:f})=>s.current=f}
            onPointerMove=${m}
            onPointerUp=${u}
        >
            ${n}
        </div>
    `}function Zr({message:t}){let{key:e,run:o,renamedTo:n}=t;if(o)return a`<${ca} message=${t} run=${o} />`;let r=n===void 0?a`<${ti} message=${t} />`:O(i.groupRenamed,{name:n});return a`<p class="day event" data-key=${e}>${r}</p>`}function ca({message:t,run:e}){let[o,n]=Ve(t),r=e.every(({event:s})=>s?.type==="joined");return a`
        <div class="day event" data-key=${t.key}>
            <button aria-expanded=${o} onClick=${()=>n(!o)}>
                ${O(r?i.membersJoined:i.memberChanges,{count:e.length})}
                <${N} name="ChevronDown" />
            </button>
            ${o&&e.map(s=>a`<p key=${s.key}><${ti} message=${s} /></p>`)}
        </div>
    `}function ti({message:{conversation:t,event:e}}){let{type:o="joined",address:n=""}=e??{},r=j(t).get().find(m=>m.address===n),{value:s}=Q(async()=>n?d().people.names([n]):void 0,[n]),c=J(t)?T(n,s?.get(n)??(r&&nt(r))):n,l={joined:i.memberJoined,left:i.memberLeft,removed:i.memberRemoved}[o];return O(l,{name:c||i.somebody})}var ei={invalid:"noSuchGroup","item-not-found":"noSuchGroup",conflict:"nameTaken","not-authorized":"needsPassword"},we=()=>I(i.newGroup,()=>a`<${ma} />`,"tall"),oi=()=>I(i.joinGroup,()=>a`<${ii} />`);function eo(t){let{isGroup:e,left:o}=M(t);e&&!o?F(t):I(i.joinGroup,()=>a`<${ii} group=${t} />`)}function ni(t){I(i.addMembers,e=>a`<${ua} group=${t} close=${e} />`,"tall")}function Bo(t){I(i.nameInGroup,e=>a`<${la} group=${t} close=${e} />`)}function ri({group:t}){let e=$(X(t))?.neutralNickname;return e?a`
        <div class="note">
            <p>${O(i.neutralName,{name:e})}</p>
            <button class="link" onClick=${()=>Bo(t)}>${i.chooseName}</button>
        </div>
    `:null}function la({group:t,close:e}){let o=!X(t).get()?.neutralNickname&&Xn(t)?.nickname;async function n({name:r}){await d().groups.join(t,{nickname:r.trim()}),await ct(t),e()}return a`
        <${Z} action=${i.save} errors=${ei} onSubmit=${n}>
            <${Jt} label=${i.publicName} defaultValue=${o||T(d().address)} />
        <//>
    `}function ma(){let[t,e]=S([]);async function o({name:n}){let r=t.map(({address:s})=>s);await ue(await d().groups.create({name:n.trim(),members:r}))}return a`
        <${Z} action=${i.createGroup} onSubmit=${o}>
            <${Jt} label=${i.groupName} />
            <${pe} offersTeams selected=${t} onChange=${e} />
        <//>
    `}function ii({group:t}){let[e,o]=S(!1);async function n({address:r,nickname:s,password:c}){try{await d().groups.join(vt(r),{nickname:s.trim(),password:c})}catch(l){throw Ct(l)==="not-authorized"&&o(!0),l}await ue(vt(r))}return a`
        <${Z} action=${i.join} errors=${ei} onSubmit=${n}>
            <${Mt}
                label=${i.groupAddress}
                name="address"
                defaultValue=${t}
                inputmode="email"
                autocapitalize="none"
                autocomplete="off"
                autofocus
            />
            <${Jt} label=${i.nameInGroup} name="nickname" defaultValue=${T(d().address)} />
            ${e&&a`<${Mt} label=${i.password} name="password" type="password" autocomplete="off" />`}
        <//>
    `}function ua({group:t,close:e}){let[o,n]=S([]),r=$(j(t)).map(({address:m})=>m),s=$(Ut(t)).messages.flatMap(({event:m})=>m?.address??[]),c=J(t)?[...new Set(s)].map(m=>({address:m})):[];async function l(){await Promise.all(o.map(({address:m})=>d().groups.invite(t,m))),await ct(t),e(),o.length>0&&G(i.invited)}return a`
        <${Z} action=${i.add} onSubmit=${l}>
            <${pe} offersTeams selected=${o} onChange=${n} suggested=${c} excluded=${r} />
        <//>
    `}var oo=U({});function si(t,e){if(W(e)?.kind!=="photo")return;oo.set({...oo.get(),[t]:e});let o=d().unsent.subscribe(n=>{n.length>0||(oo.set({}),o())})}var ai=t=>$(oo)[t];function ci({photo:t,children:e}){return a`
        <div class="frame" style=${ee(t)}>
            <img src=${qt(t.blob)} alt=${t.name} />
            ${e}
        </div>
    `}var Go=[1,1.5,2],ro=U(1),gt=U(void 0),Nt={current:null};function li(t){let e=Nt.current;return e&&gt.get()?.track.url!==t.url&&(e.src=t.url,gt.set({track:t,paused:!0,seconds:0})),e}function _o(t){let e=li(t);e?.paused?e.play().catch(console.warn):e?.pause()}function mi(t,e){let o=li(t);o&&(o.currentTime=e),no()}function Vt(){gt.set(void 0),Nt.current?.removeAttribute("src"),Nt.current?.load()}function no(){let[t,e]=[Nt.current,gt.get()?.track];t&&e&&gt.set({track:e,paused:t.paused,seconds:t.currentTime})}function ui(){let t=$(gt)?.track.origin,e=$(ro);return Zt(t?.file.url),k(()=>Vt,[]),k(()=>{Nt.current&&(Nt.current.playbackRate=Nt.current.defaultPlaybackRate=e)},[e]),k(()=>t?.timeline.subscribe(({messages:n})=>{n.find(({key:r})=>r===t.message.key)?.retracted&&Vt()}),[t]),a`<audio ref=${Nt} class="player" ...${{onPlay:no,onPause:no,onTimeUpdate:no,onEnded:Vt,onError:Vt}}></audio>`}function io(){let{track:t,paused:e,seconds:o=0}=$(gt)??{},{address:n}=$(q);if(!t?.origin||t.origin.message.conversation===n)return null;let{message:r,file:s}=t.origin;return a`
        <div class="playback" role="group" aria-label=${i.nowPlaying}>
            <${C} icon=${e?"Play":"Pause"} label=${e?i.play:i.pause} onClick=${()=>_o(t)} />
            <button class="row-text" onClick=${()=>F(r.conversation)}>
                <bdi class="name">${_(r).name}</bdi>
                <span class="detail">${$e(s)} · ${It(o)}</span>
            </button>
            <${C} icon="X" label=${i.stopPlaying} onClick=${Vt} />
        </div>
    `}function so({onError:t,...e}){let[o,n]=S(0),r=$(gt),{paused:s=!0,seconds:c=0}=r?.track.url===e.url?r:{},l=$(ro),m=`${l.toLocaleString(Gt)}×`,u=()=>ro.set(Go[Go.indexOf(l)+1]??1);k(()=>()=>{!e.origin&&gt.get()?.track.url===e.url&&Vt()},[e.url]);let f=({target:h})=>n(Number.isFinite(h.duration)?h.duration:0),p=({target:h})=>mi(e,h.valueAsNumber);return a`
        <div class="voice" role="group" aria-label=${i.voice}>
            <audio src=${e.url} preload="metadata" onDurationChange=${f} onError=${t}></audio>
            <${C}
                icon=${s?"Play":"Pause"}
                label=${s?i.play:i.pause}
                look="primary"
                onClick=${()=>_o(e)}
            />
            <input type="range" aria-label=${i.position} max=${Math.max(o,c)} step="any" value=${c} onInput=${p} />
            <small>${It(c||o)}</small>
            <button class="chip" aria-label="${i.speed} ${m}" title=${i.speed} onClick=${u}>
                ${m}
            </button>
        </div>
    `}var fa=U(void 0);function fi({file:t,message:e,timeline:o}){let n=ai(e.key),{name:r,url:s,progress:c=0}=t,l=$(Ht(s)?_n(s??""):fa),m=t.size??l?.total,[u,f]=S(""),[p,h]=S(!1),{state:g}=$(d().status);k(()=>h(!1),[g,s]);let w=Ze(p?s:void 0),v=W(t),y=ee(t),b=()=>h(!0),x=u===s||Ot(s??"")&&!(Ht(s)&&v?.kind==="video"),E=Zt(v&&x&&!p?s:void 0,b),P=H("file",{frame:y}),V=dt=>a`
        <${N} name=${v?.icon??"FileText"} />
        <span class="row-text">
            <bdi class="name">${$e(t)}</bdi>
            <small>${dt}${m&&s?` · ${Oe(m)}`:""}</small>
        </span>
    `;if(!s){let dt=e.state!=="failed"&&a`<progress aria-label=${i.uploading} value=${c}></progress>`;return n?a`<${ci} photo=${n}>${dt}<//>`:a`<div class=${P}>${V(dt||r)}</div>`}if(w)return a`<div class=${P} style=${y}>${V(i.fileGone)}</div>`;let R=Ot(s)?i.download:O(i.loadFrom,{site:Io(s)}),[$t,st]=Ht(s)?["button",{onClick:()=>L(oe(t))}]:["a",{href:s,download:r,target:"_blank",rel:"noopener noreferrer"}],ht=Ht(s)&&!Ot(s)?i.siteRefuses:i.cannotShow,ve=l?.total&&a`<progress aria-label=${i.loading} max="100" value=${l.percent}></progress>`,go=()=>a`
        <${$t} class=${P} style=${y} ...${st}>${V(ve||(p?ht:R))}<//>
    `;if(!v||p)return go();if(!x)return a`<button class="file" onClick=${()=>f(s)}>${V(R)}</button>`;if(!E)return a`<div class=${P} style=${y}>${V(ve||i.loading)}</div>`;if(!y)return a`${v.kind==="audio"&&go()}<${so} url=${E} origin=${{message:e,file:t,timeline:o}} onError=${b} />`;if(v.kind==="video"){let dt=({target:Hs})=>Hs.videoWidth===0&&b();return a`
            <video
                class="frame"
                style=${y}
                src=${E}
                aria-label=${i.video}
                controls
                playsinline
                preload="metadata"
                onLoadedData=${dt}
                onError=${b}
            />
        `}return a`
        <button class="frame" style=${y} onClick=${()=>Jr({chat:o},{key:e.key,url:s})}>
            <img loading="lazy" decoding="async" src=${E} alt=${i.photo} onError=${b} />
        </button>
    `}function ao({message:t,caption:e,reply:o,title:n}){let r=o?.replyTo;$(d().people.blocked);let s=t&&ot(t).find(Le),c=t&&{...t,text:e||t.text},l=r?.isRetracted?i.deleted:r?.text||"…";return a`
        <span class="row-text">
            <bdi class="name">${n||(t?_(t).name:o&&zn(o)||i.earlierMessage)}</bdi>
            <span class="detail">${c?a`<${le} message=${c} />`:l}</span>
        </span>
        ${s&&a`<${Un} loading="lazy" link=${s.url} alt="" />`}
    `}var pa=/[\u2e80-\ud7a3]/g;function di(t){return t.split(`
`).map(n=>n.replace(pa,"  ").length).reduce((n,r)=>n+(Math.ceil(r/80)||1),0)>15}var pi=({time:t})=>new Date(t).toDateString();function $i(t){let e=[];for(let o=0,n=1;o<t.length;o=n++){let r=t[o];for(;r.event&&t[n]?.event&&pi(t[n])===pi(r);)n++;let s=t.slice(o,n);e.push(...s.length<3?s:[{...t[n-1],run:s}])}return e}var da={"*":"strong",_:"i","~":"s","`":"code"},$a=5,Uo=t=>/\s/.test(t),hi=t=>({tag:"span",parts:[{range:[t,t+1]}]});function ha(t,e,o){for(let n=e+2;n<o;n++)if(t[n]===t[e]&&!Uo(t[n-1]))return n;return-1}function wi(t,[e,o]){let n=[],r=new Set,s=e;for(let c=e;c<o;c++){let[l,m]=[t[c],t[c+1]??" "],u=da[l];if(!u||r.has(l)||Uo(m)||m===l||c>e&&!Uo(t[c-1]))continue;let f=ha(t,c,o);if(f<0){r.add(l);continue}let p=[c+1,f],h=u==="code"?[{range:p,isLiteral:!0}]:wi(t,p);n.push({range:[s,c]},{tag:u,parts:[hi(c),...h,hi(f)]}),s=f+1,c=f}return[...n,{range:[s,o]}]}function gi(t,e,o=0){let n=[],r=l=>t.slice(...e[l]),s=l=>o<$a&&r(l).startsWith(">"),c=!1;for(let l=0,m=0;l<e.length;l=++m){let u=/^```[^`]*$/.test(r(l))&&l+1<e.length;if(u){do m++;while(m<e.length&&r(m)!=="```");let[f,p]=e[l],g=(p-f>3?[[f+3,p],...e.slice(l+1,m)]:e.slice(l+1,m)).flatMap(w=>[{range:w,isLiteral:!0},`
`]);n.push({tag:"pre",parts:g})}else if(s(l)){for(;m+1<e.length&&s(m+1);)m++;let f=e.slice(l,m+1).map(([p,h])=>[p+(t[p+1]===" "?2:1),h]);n.push({tag:"blockquote",parts:gi(t,f,o+1)})}else{c&&n.push(`
`);for(let f of wi(t,e[l]))n.push(f)}c=!u&&!s(l)}return n}function bi(t,e=0){let o=[];for(let n of t.slice(e).split(`
`))o.push([e,e+n.length]),e+=n.length+1;return gi(t,o)}var wa=new RegExp("^(?:(?:\\p{RI}{2}|\\p{Extended_Pictographic}(?:\\uFE0F|\\p{Emoji_Modifier}|\\u200D\\p{Extended_Pictographic})*) ?){1,3}$","u"),ga=/[\u0590-\u08FF\uFB1D-\uFDFF\uFE70-\uFEFC]/;function ba({url:t,isPlace:e},o){if(!t.startsWith("xmpp:"))return a`<a href=${t} target="_blank" rel="noopener noreferrer">${e?`📍 ${i.place}`:o}</a>`;let n=vt(t);if(!zt(n))return o;function r(s){s.preventDefault(),t.includes("?join")?eo(n):F(n)}return a`<a href=${t} onClick=${r}>${o}</a>`}function yi(t){let e=[],o=0;for(let n of bn(t))e.push(t.slice(o,n.start),ba(n,t.slice(n.start,n.end))),o=n.end;return[...e,t.slice(o)]}function vi({text:t,mentions:e},[o,n]){let r=[];for(let s of e){if(s.start<o||s.end>n)continue;let c=t.slice(s.start,s.end);r.push(yi(t.slice(o,s.start)),a`<b class="mention">${c}</b>`),o=s.end}return[...r,...yi(t.slice(o,n))]}function ki(t,e){return e.flatMap(o=>o===`
`?o:"tag"in o?a`<${o.tag}>${ki(t,o.parts)}<//>`:o.isLiteral?t.text.slice(...o.range):vi(t,o.range))}function xi({message:t}){let{text:e,isUnstyled:o}=t,[n,r]=Ve(t),s=!n&&di(e),c=e.startsWith(de)?de.length:0,l=o?vi(t,[c,e.length]):ki(t,bi(e,c)),m=H("text",{"large-emoji":wa.test(e),"two-way":ga.test(e),me:c,folded:s});function u({currentTarget:p}){let h=p.closest("article")?.querySelector("[aria-haspopup]");h instanceof HTMLElement&&h.focus({preventScroll:!0}),r(!0)}return a`
        <div class=${m} dir="auto" onFocusIn=${({target:p})=>s&&p.matches(":focus-visible")&&r(!0)}>${c>0&&a`<b>${Po(t)} </b>`}${l}</div>
        ${s&&a`<button class="link" onClick=${u}>${i.readMore}</button>`}
    `}function Si(t){let{message:e,caption:o,original:n,originalCaption:r,isFirst:s,isTabStop:c,isExplainedBelow:l}=t,{timeline:m,isGroup:u,mayWrite:f,mayReact:p,members:h,onShowOriginal:g}=t,{key:w,isOwn:v,replyTo:y,retracted:b,error:x}=e,{name:E,address:P}=_(e),V=u&&s&&!v,[R]=ot(e),$t=!!(e.pendingChange??o?.pendingChange),st=dt=>Ye(dt,e,o),ht=()=>Ue(e);function ve(dt){_t()&&!dt.target.closest("a, button, input, video")&&st(dt)}return z(()=>a`
        <article
            class=${H("message",{own:v,first:s})}
            style=${R&&ee(R)}
            data-key=${w}
            data-caption=${o?.key}
        >
            <${Qe} messages=${[e]} timeline=${m} />
            ${V&&a`<${mt} address=${P} name=${E} size="small" />`}
            <div class="message-body">
                <div class=${H("bubble",{"has-file":R})} onClick=${ve} ...${Ee(st)}>
                    <bdi class=${V?"author":"unseen"} style=${Be(P??E)}>${E}</bdi>
                    <${ir} message=${e} />
                    ${e.isForwarded&&a`<${va} state=${e.state} />`}
                    ${y&&a`
                        <button class="quote" onClick=${()=>g(e)}>
                            <${ao} message=${n} caption=${r} reply=${e} />
                        </button>
                    `}
                    <${ya} ...${{message:e,caption:o,timeline:m,isExplainedBelow:l}} />
                    <${ka} message=${o??e} members=${h} isPending=${$t} />
                </div>
                <${cr} parts=${[e,o]} />
                <${No} message=${e} mayReact=${p} />
                ${o&&a`<${No} message=${o} mayReact=${p} />`}
                ${x&&a`<${xa} message=${e} isGroup=${u} />`}
            </div>
            ${!b&&a`
                <div class="message-tools">
                    ${f&&Je(e,u)&&a`<${C} icon="Reply" label=${i.reply} tabindex="-1" onClick=${ht} />`}
                    <${ft}
                        icon="Ellipsis"
                        label=${i.messageOptions}
                        tabindex=${c?0:-1}
                        onClick=${st}
                    />
                </div>
            `}
        </article>
    `,[e,o,n,r,R,u,s,c,l,f,p,h,E,kt(e.time)])}function ya({message:t,caption:e,timeline:o,isExplainedBelow:n}){let{retracted:r,unsupported:s,invitesTo:c,file:l,text:m}=t;if($(d().people.blocked),t.call)return a`<${Br} message=${t} call=${t.call} />`;let u=c&&a`<p><button class="link" onClick=${()=>eo(c)}>${i.openGroup}</button></p>`;if(r||s||t.acceptsInvitation||Lt(t)||!(l||m)){let f=s==="call"?i.callHint:r?.reason;return a`
            <span class="notice">
                <${le} message=${t} />
                ${f&&a`<small>${f}</small>`}
                ${s==="encrypted"&&!n&&a`<${rr} message=${t} />`}
            </span>
            ${u}
        `}return a`
        ${ot(t).map(f=>a`<${fi} file=${f} message=${t} timeline=${o} />`)}
        ${[t,e].map(f=>f?.text&&a`<${xi} message=${f} />`)}
        ${u}
    `}function va({state:t}){if(t==="failed"||t==="unconfirmed")return null;let e=t==="queued"?i.forwarding:i.forwarded;return a`<small class="forwarded"><${N} name="Forward" />${e}</small>`}function ka({message:t,members:e,isPending:o}){let{isEdited:n,isOwn:r,retracted:s,time:c}=t,l=o?{state:"queued"}:r&&!s&&zr(t,e);return a`
        <span class="stamp">
            ${n&&!s&&a`<span>${i.edited}</span>`}
            <${ar} message=${t} />
            <time>${Re(c)}</time>
            ${l&&a`<${he} ...${l} />`}
        </span>
    `}function xa({message:t,isGroup:e}){let{state:o,error:n,failedEdit:r,retracted:s}=t,c=d().conversation(t.conversation),l={failed:i.notSent,unconfirmed:i.unconfirmed},m=e&&r&&!l[o]&&n?.code==="not-allowed",u=m||n?.isFileGone,f=m&&!s?i.originalRemains:i.changeFailed,p=async()=>await tr(t)&&c.retry(t);return a`
        <div class="failure" role="alert">
            <p>
                <b>${l[o]??f}</b>
                <br />
                ${m?i.tooOldToEdit:Et(n)}
            </p>
            ${r&&a`
                <blockquote dir="auto">${r}</blockquote>
                <button class="link" onClick=${()=>At(r)}>${i.copy}</button>
            `}
            ${!u&&a`<button class="link" onClick=${()=>L(p())}>${i.retry}</button>`}
            <button class="link" onClick=${()=>L(c.discard(t))}>${i.discard}</button>
        </div>
    `}var Sa=3e5,Oa=1e3,Ca=100,Ea=1.9,Aa=1.2;function Ho(t,{isOwn:e,nickname:o,sender:n,time:r}){return!t||Ae(t)||kt(t.time)!==kt(r)?!1:t.isOwn===e&&(e||t.nickname===o&&t.sender===n)&&r-t.time<Sa}function Oi(t){if(!t?.file||t.text||t.replyTo||t.error||t.isForwarded||!t.encryption&&se(t.conversation))return!1;let{file:e}=t;return ot(t).length===1&&(e.url?Le(e):W(e)?.kind==="photo")}function Ci(t,e,o){let[n,r]=[t[e-1],t[e]];return Oi(r)&&Oi(n)&&Ho(n,r)&&r.key!==o}function Ma(t){let e=[],o=1/0;for(let n of t)o>=Ea&&(e.push([]),o=0),e[e.length-1].push(n),o+=Vn(n.file);return o<Aa?[...e.slice(0,-2),e.slice(-2).flat()]:e}function Ei(t,e){if(!e||e.error&&!t.error||!t.retracted&&!!e.encryption!=!!t.encryption)return;let o=t.retracted&&e.retracted?.by===t.retracted.by&&e.time-t.time<Oa;return e.captionOf===t.key||o&&Ho(t,e)?e:void 0}function Xp(t,e){let o=new Map;for(let[n,r]of t.entries()){let s=Ei(r,t[n+1]);s&&!Ci(t,n,e)&&o.set(r.key,s)}return o}function Ai(t,{start:e,end:o},n,r){let s=f=>Ci(t,f,n),c=e;for(;c>e-Ca&&s(c);)c--;let l=t.slice(c,o).filter(f=>!f.retracted&&!Ae(f)).at(-1);function m(f,p,h,g){let w=f.replyTo?.key&&t.find(({key:v})=>v===f.replyTo?.key);return a`
            <${Si}
                key=${f.key}
                originalCaption=${w&&te(w,t)?.text}
                isExplainedBelow=${nr(f,g)}
                isTabStop=${(h??f)===l}
                ...${{message:f,caption:h,original:w,isFirst:p,...r}}
            />
        `}let u=[];for(let f=c,p=c+1;f<o;f=p++){let[h,g]=[t[f-1],t[f]],{key:w,time:v,isOwn:y}=g;for(;p<o&&s(p);)p++;let b=t.slice(f,p),x=b.length===1?Ei(g,t[p]):void 0;x&&p++,(!h||kt(h.time)!==kt(v))&&u.push(a`<h3 key="day ${w}" class="day">${re(v)}</h3>`);let E=w===n||x?.key===n;E&&u.push(a`<h3 key="unread" class="unread-line">${i.unreadMessages}</h3>`);let P=E||!Ho(h,g);Ae(g)?u.push(a`<${Zr} key=${w} message=${g} />`):b.length===1?u.push(m(g,P,x,t[p])):u.push(a`
                <div key="album ${w}" class=${H("album",{own:y,first:P})}>
                    <${Qe} messages=${b} timeline=${r.timeline} />
                    ${r.isGroup&&P&&!y&&a`<${Ta} message=${g} />`}
                    ${Ma(b).map(V=>a`<div class="album-row">${V.map(R=>m(R,!1))}</div>`)}
                </div>
            `)}return u}function Ta({message:t}){let{name:e,address:o}=_(t);return a`
        <${mt} address=${o} name=${e} size="small" />
        <bdi class="author" style=${Be(o??e)} aria-hidden="true">${e}</bdi>
    `}var Wo=/\.(avif|bmp|gif|hei[cf]|jfif|jpe?g|png|webp)$/i,La=/Exif|eXIf|EXIF|exif|adobe\.xmp|Raw profile|Photoshop 3\.0/,Pa=/^.PNG[^]*acTL|^RIFF[^]*ANIM/,Ti=3e6,Ia=1e6,jo=t=>Wo.test(t.name)||t.type==="image/jpeg",Vo=async t=>La.test(await t.text());async function Mi(t){let e=$n(new Uint8Array(await t.arrayBuffer()));if(!e)throw new Error("The format is unknown.");return new Blob([e],{type:t.type})}function Ra(t){let{data:e}=t.getImageData(0,0,t.canvas.width,t.canvas.height);for(let o=3;o<e.length;o+=4)if(e[o]<255)return!0;return!1}async function Na(t,e){let o=Math.min(1,Math.sqrt(Ti/(t.width*t.height))),[n,r]=[t.width,t.height].map(u=>Math.max(1,Math.round(u*o))),s=Wn(n,r);s.drawImage(t,0,0,n,r);let c=e.type!=="image/jpeg"&&Ra(s),l=await jn(s,c?"image/png":"image/jpeg");return{name:l.type===e.type&&Wo.test(e.name)?e.name:e.name.replace(Wo,"")+(c?".png":".jpg"),blob:l,width:n,height:r}}async function Li(t){let e=await Hn(t),o={name:t.name,blob:t,width:e.width,height:e.height},n=await t.slice(0,256).text(),r=Pa.test(n),s=e.width*e.height<=Ti&&t.size<=Ia,c=/\.(gif|jpe?g|png|webp)$/i.test(t.name);if(n.startsWith("GIF8"))return o;if(r&&n.startsWith("RIFF"))return{...o,blob:await Mi(t)};if((r||s)&&c&&!await Vo(t))return o;try{return{...await Na(e,t),original:o}}catch{return{...o,blob:await Mi(t),original:o}}}var Da=3e3,xt=Xt(()=>U({files:[],preparations:0,wantsOriginals:!1,refusals:[]}));function bt(t,e){let o=xt(t);o.set({...o.get(),...e(o.get())})}var ge=(t,e)=>bt(t,({files:o})=>({files:[...o,e]}));function Pi(t){let{files:e,wantsOriginals:o}=xt(t).get();return bt(t,()=>({files:[],wantsOriginals:!1,refusals:[]})),e.map(n=>o&&n.original?{...n.original,warning:"locationKept"}:n)}async function Fa(t){let e=Object.assign(document.createElement("video"),{preload:"metadata",src:URL.createObjectURL(t)});return await new Promise(o=>{e.onloadedmetadata=e.onerror=o,setTimeout(o,Da)}),URL.revokeObjectURL(e.src),{width:e.videoWidth,height:e.videoHeight}}async function Ii(t){try{let e=await hn(t.blob,t);return e===t.blob?t:{...t,blob:new Blob([e],{type:t.blob.type}),original:t}}catch{return{...t,warning:"locationKept"}}}async function Ba(t){try{return await Li(t)}catch{let e=await Ii({name:t.name,blob:t});return e.blob===t&&await Vo(t)?{...e,warning:"locationKept"}:e}}async function Ga(t){let e=W(t)?.kind==="video"&&await Fa(t),o={name:t.name,blob:t,...e};return await gn(t)?{...o,warning:"locationInside"}:Ii(o)}async function _a(t){let e=d().maxFileBytes()??1/0;function o({size:r}){if(r>0&&r<=e)return;let s=r>0?i.fileTooLarge:i.fileEmpty;throw new it(O(s,{name:t.name,size:Oe(e)}))}jo(t)||o(t);let n=await(jo(t)?Ba(t):Ga(t));return o(n.blob),!n.warning&&await wn(n.blob)&&(n.warning="locationKept"),n}async function co(t,e,o=[]){let n=r=>bt(t,({refusals:s})=>({refusals:[...s,r]}));bt(t,({preparations:r})=>({preparations:r+1,refusals:[]}));for(let r of e){let{name:s}=r;try{o.includes(s)?n(O(i.isFolder,{name:s})):ge(t,await _a(r))}catch(c){let l=c instanceof it;n(l?c.message:O(i.fileUnreadable,{name:s}))}}bt(t,({preparations:r})=>({preparations:r-1}))}var Ko=U(!1);function Ri(){let t=()=>Ko.set(!1);Ko.set(!0),d().reconnect(),d().ping().then(t,t)}function qo(){let{state:t}=$(d().status);return $(Ko)||t==="offline"}function lo(){let t=qo();return a`
        <div class="connection" role="status">
            ${t&&a`
                <div class="note warning">
                    <${N} name="WifiOff" />
                    <p>${i.offline}</p>
                    <button class="link" onClick=${d().reconnect}>${i.reconnect}</button>
                </div>
            `}
        </div>
    `}var be=new URLSearchParams(location.hash.slice(1));function Ni(){navigator.serviceWorker?.register("share-worker.js",{scope:"share"}).catch(console.warn)}function hd(){matchMedia("(display-mode: standalone)").matches||be.has("share")?Ni():addEventListener("appinstalled",Ni)}async function Di(){let t=be.get("invitation"),e=be.get("group")??"",o=be.has("share");be=new URLSearchParams;let n=o||await globalThis.caches?.has("share").catch(()=>!1);try{t?(await import("./received-invitation-NMAVQ6KN.js")).showReceivedInvitation({uri:t,group:e}):n&&await(await import("./received-share-EDTH4GVR.js")).showReceivedShare()}catch{G(i.unreachable)}}function Fi(t){return new Promise((e,o)=>{let n=()=>o(new it(""));I(i.captcha,r=>a`<${Ua} picture=${t} onAnswer=${e} onGone=${n} close=${r} />`)})}function Ua({picture:t,onAnswer:e,onGone:o,close:n}){let r=qt(t);k(()=>o,[]);async function s({answer:c}){e(c.trim()),n()}return a`
        <${Z} action=${i.createAccount} onCancel=${n} onSubmit=${s}>
            <img src=${r} alt=${i.captcha} />
            <${Mt} label=${i.captchaAnswer} name="answer" autocomplete="off" autocapitalize="none" autofocus />
        <//>
    `}var Ha={invalid:"wrongLogin","not-authorized":"wrongLogin","host-unknown":"wrongLogin","account-disabled":"accountDisabled","temporary-auth-failure":"loginLater","policy-violation":"loginLater"},Wa={conflict:"nameTaken",invalid:"badUsername","jid-malformed":"badUsername","not-acceptable":"weakPassword"};async function ja(t,e){let o=!1,n=r=>(o=!0,Fi(r));try{await yn({url:On,address:t,password:e,solveCaptcha:n})}catch(r){throw o&&Ct(r)==="not-acceptable"?new it(i.captchaRefused):r}}function Bi(){let[t,e]=S(!1),o=$(vr),n=z(Or,[]),{domain:r,registration:s,sign_in:c}=Sn;async function l({name:m,username:u,password:f}){let p=u.includes("@")?u.trim():`${t?u.trim():ke(u)}@${r}`;t&&await ja(p,f),await Cr(p,f),m?.trim()&&await L(d().people.setProfile({name:m.trim()}))}return a`
        <main class="login">
            <div class="login-card">
                <img src="icon.svg" alt="" width="64" height="64" />
                <h1>${r??i.title}</h1>
                ${(o||n)&&a`<p class="note" role="status">${i.loginEnded}</p>`}
                ${c&&a`<a class="button primary" href=${c}>${i.signIn}</a>`}
                <${Z}
                    key=${t}
                    action=${t?i.createAccount:i.logIn}
                    errors=${t?Wa:Ha}
                    onSubmit=${l}
                >
                    ${t&&a`<${Jt} label=${i.yourName} autocomplete="name" required=${!1} />`}
                    <${Mt}
                        label=${i.username}
                        name="username"
                        autocomplete="username"
                        autocapitalize="none"
                        defaultValue=${o}
                    />
                    <${Va} isNew=${t} />
                    <${Ka} />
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
    `}function Va({isNew:t}){let[e,o]=S(!1);return a`
        <div class="password">
            <${Mt}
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
    `}function Ka(){let t=({target:e})=>Sr(e.checked);return a`
        <div class="trust">
            <input id="trust" type="checkbox" aria-describedby="trust-hint" defaultChecked=${xr()} onChange=${t} />
            <label for="trust">${i.trusted}</label>
            <small id="trust-hint">${i.trustedHint}</small>
        </div>
    `}var qa="textarea, select, input:not([type=checkbox], [type=radio], [type=range])",Xa="video, .voice *";function za({key:t,ctrlKey:e,altKey:o,metaKey:n},r){return n||e&&!o?t==="v":t===" "?!r:[...t].length===1||["Backspace","Dead","Process"].includes(t)}function Gi(t){let e=B(!0);D(window,"pointerdown",()=>e.current=!1),D(window,"keydown",o=>{if(!(o instanceof KeyboardEvent)||!(o.target instanceof Element)||((o.key==="Tab"||o.key.startsWith("Arrow"))&&(e.current=!0),o.target.matches(qa)||document.querySelector("dialog[open]")))return;let n=e.current||o.target.matches(Xa);!o.defaultPrevented&&za(o,n)&&t.current?.focus()})}function _i({key:t,currentTarget:e,target:o}){if(t!=="Tab")return;let n=c=>c?.closest("[data-key]"),r=n(o)??n(e.querySelector('[data-key] [tabindex="0"]')),s=[...e.querySelectorAll("[data-key]")].filter(c=>c!==r);for(let c of s)c.setAttribute("inert","");setTimeout(()=>s.forEach(c=>c.removeAttribute("inert")))}function Ui(t){return k(()=>()=>t.setTyping(!1),[]),{text:$(t.draft),chosen:$(t.draftMentions),setText(e,o){t.setDraft(e,{mentions:o}).catch(console.warn),t.setTyping(e!==""&&!ie(t.address))}}}var Qa=2;function Hi({address:t}){let[e,o]=S(!1);function n(r,s){if(o(!1),!s?.files.length)return;r.preventDefault();let l=[...s.items].map(m=>m.webkitGetAsEntry()).flatMap(m=>m?.isDirectory?m.name:[]);co(t,[...s.files],l)}return D(window,"paste",r=>{let{clipboardData:s}=r;s?.getData("text/html")&&s.getData("text/plain")||n(r,s)}),D(window,"drop",r=>n(r,r.dataTransfer)),D(window,"dragleave",r=>r.relatedTarget||o(!1)),D(window,"dragover",r=>{r.dataTransfer?.types.includes("Files")&&(r.preventDefault(),o(!0))}),e&&a`<div class="drop-target"><${K} icon="Paperclip" text=${i.dropHere} /></div>`}function Ja({file:t}){let e=qt(t.blob),o=W(t);return o?.kind==="photo"?a`<img src=${e} alt=${t.name} />`:o?.kind==="voice"?a`<${so} url=${e} />`:a`
        <${N} name=${o?.icon??"FileText"} />
        <small class="name">${t.name}</small>
    `}function Ya({files:t}){let e=t.flatMap(({name:r,warning:s})=>s?O(i[s],{name:r}):[]),o=e.length,n=o>Qa?O(i.locationsKept,{count:o}):e.join(" ");return n&&a`<div class="note warning" role="alert"><p>${n}</p></div>`}function Wi({address:t}){let{files:e,preparations:o,wantsOriginals:n,refusals:r}=$(xt(t)),s=c=>bt(t,()=>c);return a`
        ${r.length>0&&a`
            <div class="note warning" role="alert">
                <p>${r.join(" ")}</p>
                <${C} icon="X" label=${i.close} onClick=${()=>s({refusals:[]})} />
            </div>
        `}
        <${Ya} files=${e} />
        ${e.length+o>0&&a`
            <div class="tray">
                <ul aria-label=${i.attachments}>
                    ${e.map(c=>a`
                        <li key=${c} class=${W(c)?.kind==="voice"?"recorded":""}>
                            <${Ja} file=${c} />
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
    `}var Za=6;function ji(t){let e=j(t).get();if(!X(t).get()?.isAnonymous)return e;let n=[...Ut(t).get().messages.filter(({isOwn:r})=>!r).reverse(),...e.filter(r=>!lt(r))];return[...new Set(n.flatMap(({nickname:r})=>r??[]))].map(r=>({nickname:r,role:"none",isMuted:!1,isPresent:!1}))}var Vi=t=>X(t).get()?.isAnonymous?()=>{}:Pe(t),Ki=({address:t,nickname:e},o)=>M(o).isPublic&&e?{nickname:e}:{address:t,nickname:e};function qi(t,e,o){let n=Vi(o),r=new Map;for(let u of ji(o))for(let f of new Set([nt(u),n(u)]))f&&t.includes(f)&&r.set(f,[...r.get(f)??[],u]);let s=X(o).get()?.isAnonymous,c=e.filter(({nickname:u})=>u||!s),l=[...e];for(let[u,f]of[...r].sort(([p],[h])=>h.length-p.length))for(let p of fn(`@${u}`,t))!pn(t,p)||!un(p,l)||(l.push(p),f.length===1&&c.push({...Ki(f[0],o),...p}));let m=t.length-t.trimStart().length;return c.sort(mn).map(u=>Xi(u,-m))}var Xi=(t,e)=>({...t,start:t.start+e,end:t.end+e});function zi(t,{start:e,end:o},n,r){let s=n.length-(o-e);return[...t.filter(c=>c.end<=e),{...r,start:e,end:e+n.trimEnd().length},...t.filter(c=>c.start>=o).map(c=>Xi(c,s))]}function Qi(t,e,o){let[n,r]=S(0),[s,c]=S(!1),l=e.match(/\B@[^\s@]*$/)?.[0]??"";k(()=>{r(0),c(!1)},[l]);let m=l&&!s?ji(t):[];if(m.length===0)return;let u=Vi(t),f=w=>`${nt(w)} ${u(w)??""}`,p=m.filter(w=>!lt(w)&&St(f(w),l.slice(1))).slice(0,Za);if(p.length===0)return;function h(w){let v=u(w)??nt(w);o(`@${v} `,l.length,Ki(w,t))}let g=()=>h(p[n]??p[0]);return{attributes:{"aria-controls":"mentions","aria-activedescendant":`mention-${n}`},keys:{ArrowDown:()=>r((n+1)%p.length),ArrowUp:()=>r((n+p.length-1)%p.length),Enter:g,Tab:g,Escape:()=>c(!0)},list:a`
            <div id="mentions" class="mentions" role="listbox" aria-label=${i.members}>
                ${p.map((w,v)=>a`
                    <div
                        id="mention-${v}"
                        class="row"
                        role="option"
                        aria-selected=${v===n}
                        onClick=${()=>h(w)}
                    >
                        <${rt} address=${w.address} name=${nt(w)} detail=${u(w)??""} />
                    </div>
                `)}
            </div>
        `}}var Ji="audio/mp4;codecs=mp4a.40.2";async function tc(t){let o=(await new OfflineAudioContext(1,1,16e3).decodeAudioData(await t.arrayBuffer())).getChannelData(0),n=new Uint8Array(44+o.length*2),r=new DataView(n.buffer),s=(m,u)=>m+(u<<16),c=["fmt ",16,s(1,1),16e3,16e3*2,s(2,16)];return["RIFF",n.length-8,"WAVE",...c,"data",o.length*2].forEach((m,u)=>{typeof m=="string"?n.set(new TextEncoder().encode(m),u*4):r.setUint32(u*4,m,!0)}),o.forEach((m,u)=>{r.setInt16(44+u*2,Math.max(-1,Math.min(1,m))*32767,!0)}),new Blob([n],{type:"audio/wav"})}async function ec(t,e){if(e)return{name:"voice-message.m4a",blob:t.slice(0,t.size,"audio/mp4")};try{return{name:"voice-message.wav",blob:await tc(t)}}catch{return{name:`voice-message.${t.type.includes("ogg")?"ogg":t.type.includes("mp4")?"m4a":"weba"}`,blob:t}}}async function Yi(){let t=MediaRecorder.isTypeSupported(Ji),e=await navigator.mediaDevices.getUserMedia({audio:!0}),o=()=>e.getTracks().forEach(m=>m.stop()),n;try{n=new MediaRecorder(e,t?{mimeType:Ji}:{}),n.start()}catch(m){throw o(),m}let r=[];n.ondataavailable=({data:m})=>r.push(m);let s=new Promise(m=>n.onstop=m);function c(){n.state!=="inactive"&&n.stop(),o()}async function l(){c(),await s;let m=new Blob(r,{type:r[0]?.type});return m.size>0?ec(m,t):void 0}return{stop:c,finish:l}}var oc=900;function Zi({address:t,onSend:e,onClose:o}){let n=z(Yi,[]),{value:r,error:s}=Q(()=>n,[]),[c,l]=S(0),m=B(null),u=B("keep");async function f({stop:g,finish:w}){if(u.current==="discard")return g();bt(t,({preparations:y})=>({preparations:y+1}));let v=await w();bt(t,({preparations:y})=>({preparations:y-1})),v&&ge(t,v),v&&u.current==="send"&&e()}let p=g=>()=>{u.current=g,o()};k(()=>()=>{n.then(f,console.warn)},[]),k(()=>gr.subscribe(o),[]),k(()=>{s&&G(i.noMicrophone),(s||c>=oc)&&o()},[s,c]),k(()=>{if(!r)return;m.current?.querySelectorAll("button")[2].focus();let g=Date.now(),w=setInterval(()=>l(Math.round((Date.now()-g)/1e3)),1e3);return()=>clearInterval(w)},[r]);let h=!r;return a`
        <div ref=${m} class="composer-row">
            <div class="composer-box">
                <${C} icon="Trash2" label=${i.discard} onClick=${p("discard")} />
                <p class="recording" role="timer">
                    ${r?`${i.recording} ${It(c)}`:i.loading}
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
    `}function ts({address:t,text:e,chosen:o,placeholder:n,field:r,keys:s,onChange:c}){let l=Qi(t,e.slice(0,r.current?.selectionStart),u),m=et();function u(h,g=0,w){let v=r.current;if(!v)return;let y={start:v.selectionStart-g,end:v.selectionEnd};v.setRangeText(h,y.start,y.end,"end"),v.focus(),c(v.value,w&&zi(o,y,h,w))}function f(h){let w=(l?.keys??s)[h.key];!w||h.shiftKey||Cn(h)||(h.preventDefault(),w())}let p=h=>_e(h,g=>u(g),r.current);return a`
        ${l?.list}
        <${C} icon="Smile" label=${i.emoji} onClick=${p} />
        <div class="growing" data-text=${e}>
            <textarea
                ref=${r}
                rows="1"
                dir="auto"
                autocomplete="off"
                aria-label=${i.message}
                placeholder=${n}
                value=${e}
                onInput=${()=>c(r.current?.value??"")}
                onKeyDown=${f}
                onKeyUp=${l&&m}
                onClick=${m}
                ...${l?.attributes}
            ></textarea>
        </div>
    `}function nc(t){let{groups:e}=d();M(t).isGroup&&e.invitations.get().some(({group:n})=>n===t)&&e.join(t).catch(console.warn)}function rc({address:t,timeline:e,onShowNewest:o}){let n=d().conversation(t),r=Rt(t),s=$(r),c=Ui(n),l=s?.kind==="edit",{text:m,chosen:u,setText:f}=l?Er(s):c,p=m.trim(),h=()=>qi(m,u,t);async function g(b){let{attachment:x}=b,E=n.send(b,{...Ro,...yo(t),keepsMetadata:!0}).then(P=>x&&si(P,x));await L(E)||(b.text&&c.setText(b.text,b.mentions),x&&ge(t,x))}function w(){let b=Pi(t).map(x=>({attachment:x}));p&&b.push({...b.pop(),text:p,mentions:h()}),b.length!==0&&(b[0].replyTo=s?.message,m&&f(""),r.set(void 0),o(),b.forEach(g),nc(t))}async function v(b){if(!p)return Fo([b],b.file&&i.deleteFileHint);let x={mentions:h(),...yo(t)};(p===b.text&&dn(u,b.mentions)||await L(n.edit(b,p,x)))&&r.set(void 0)}async function y(){let{files:b,preparations:x}=xt(t).get();if(x>0||!(p||l||b.length>0))return;let E=Zn(t,e.get().messages);E&&!await E||await(l?v(s.message):w())}return{intent:s,isEdit:l,text:m,chosen:u,setText:f,submit:y}}function es(t){let{address:e,timeline:o}=t,{intent:n,isEdit:r,text:s,chosen:c,setText:l,submit:m}=rc(t),{files:u,preparations:f}=$(xt(e)),{messages:p}=$(o),[h,g]=S(!1),w=B(null),v=B(m);v.current=m,Gi(w),Bt(async()=>bo(e)),k(()=>{bo(e)},[s]);let y=()=>Rt(e).set(void 0);Qt(!!n,y,{ignoresBack:!0}),Qt(h,()=>g(!1),{ignoresBack:!0});let b=n&&(p.find(({key:ht})=>ht===n.message.key)??n.message);k(()=>{b?.retracted&&y()},[b]),k(()=>{(n||!_t())&&w.current?.focus()},[n?.kind,n?.message,u,h]);function x(){let ht=p.filter(Do).at(-1);ht&&He(ht)}let E=ht=>co(e,ht),P=!s.trim()&&u.length===0&&f===0&&!r,V={Enter:!_t()&&m,ArrowUp:P&&!n&&x};Yn();let R=u.length>0?i.caption:i[se(e)?"encrypted":"message"],$t=a`
        <div class="composer-row">
            <div class="composer-box">
                <${ts} onChange=${l} ...${{address:e,text:s,chosen:c,placeholder:R,field:w,keys:V}} />
                <${lr} address=${e} />
                ${!r&&a`<${An} icon="Paperclip" label=${i.attach} multiple onFiles=${E} />`}
            </div>
            ${P?a`<${C} icon="Mic" label=${i.record} look="primary" onClick=${()=>g(!0)} />`:a`<${ic} isEdit=${r} disabled=${f>0} onClick=${m} />`}
        </div>
    `,st={address:e,onSend:()=>v.current(),onClose:()=>g(!1)};return a`
        <div class="composer">
            <${mr} address=${e} messages=${p} />
            ${n&&a`<${sc} kind=${n.kind} message=${b} messages=${p} onCancel=${y} />`}
            <${Wi} address=${e} />
            ${h?a`<${Zi} ...${st} />`:$t}
        </div>
        <${Hi} address=${e} />
    `}function ic({isEdit:t,...e}){return a`
        <${C}
            icon=${t?"Check":"SendHorizontal"}
            label=${t?i.save:i.send}
            look="primary"
            onMouseDown=${o=>o.preventDefault()}
            ...${e}
        />
    `}function sc({kind:t,message:e,messages:o,onCancel:n}){let r={message:e,caption:te(e,o)?.text,title:t==="edit"&&i.editMessage};return a`
        <div class="intent">
            <${N} name=${t==="edit"?"Pencil":"Reply"} label=${i[t]} />
            <div class="quote"><${ao} ...${r} /></div>
            <${C} icon="X" label=${i.cancel} onClick=${n} />
        </div>
    `}function Xo(t){import("./gallery-43QEL6S6.js").then(({showGallery:e})=>e(t),()=>G(i.unreachable))}function mo({address:t}){return a`<${A} icon="Image" label=${i.gallery} onClick=${()=>Xo(t)} />`}var Dt=U(!1);async function os(){Dt.set(await d().people.mayInvite())}function Kt(t){import("./new-invitation-AFXI4OKM.js").then(({showNewInvitation:e})=>e(t),()=>G(i.unreachable))}function ns({group:t,isPublic:e}){let[o,n]=e?[i.makePrivate,i.makePrivateHint]:[i.makePublic,i.makePublicHint];return a`<${A} icon=${e?"Lock":"Users"} label=${o} onClick=${()=>tt(o,n,()=>d().groups.setPublic(t,!e))} />`}function rs({group:t,isChannel:e}){let[o,n]=e?[i.endChannel,i.endChannelHint]:[i.makeChannel,i.makeChannelHint];async function r(){await d().groups.setChannel(t,!e),await ct(t)}return a`<${A} icon=${e?"Mic":"MicOff"} label=${o} onClick=${()=>tt(o,n,r)} />`}function is({group:t}){let[e,o]=S(0),{value:n}=Q(()=>d().groups.isHistoryHidden(t),[t,e]);if(n===void 0)return null;let[r,s]=n?[i.showHistory,i.showHistoryHint]:[i.hideHistory,i.hideHistoryHint];async function c(){await d().groups.setHistoryHidden(t,!n),o(e+1)}return a`<${A} icon=${n?"Eye":"EyeOff"} label=${r} onClick=${()=>tt(r,s,c)} />`}var zo=t=>q.get().address===t&&Yt();function uo(t){I(i.leaveGroup,e=>a`<${ac} summary=${t} close=${e} />`)}function ss({address:t,name:e}){tt(i.deleteGroup,O(i.deleteGroupHint,{name:T(t,e)}),async()=>{await d().groups.delete(t),zo(t)})}function ac({summary:t,close:e}){let{address:o,name:n,isPublic:r}=t;Q(()=>ct(o),[]);let s=$(X(o))?.isLastOwner,c=$(j(o)).filter(p=>!lt(p)),l=c.filter(({assignableRoles:p})=>s&&p.includes("owner"));l.sort((p,h)=>Number(ne(h))-Number(ne(p)));let m=Pe(o),u=p=>m(p)?`${nt(p)} (${p.address})`:nt(p);async function f({successor:p}){p&&await d().groups.setRole(o,p,"owner"),await d().groups.leave(o),e(),zo(o)}if(s&&c.length===0&&!r){let p=()=>d().groups.delete(o).then(e).then(()=>zo(o));return a`
            <${Z} action=${i.deleteGroup} isDanger onCancel=${e} onSubmit=${p}>
                <p>${i.onlyMember} ${O(i.deleteGroupHint,{name:T(o,n)})}</p>
            <//>
        `}return a`
        <${Z} action=${i.leaveGroup} isDanger onCancel=${e} onSubmit=${f}>
            <p>${O(i.leaveHint,{name:T(o,n)})} ${!r&&i.leavePrivateHint}</p>
            ${l.length>0&&a`
                <label class="field">
                    ${i.nextOwner}
                    <select name="successor">
                        ${l.map(p=>a`<option value=${p.address}>${u(p)}</option>`)}
                    </select>
                </label>
            `}
        <//>
    `}var as=t=>I(i.groupInfo,()=>a`<${uc} group=${t} />`,"drawer");function cc(t,e){let{groups:o}=d(),{address:n="",nickname:r="",isMuted:s,assignableRoles:c,mayBeMuted:l}=e,m=nt(e),u=()=>ct(t),f=g=>c.includes(g),p=g=>()=>o.setRole(t,n,g).then(u),h=M(t).isPublic?"banned":"none";return[{icon:"MessageCircle",label:i.sendMessage,run:()=>F(n||`${t}/${r}`)},f("admin")&&{icon:"Shield",label:i.makeAdmin,run:p("admin")},f("member")&&ne(e)&&{icon:"Shield",label:i.dismissAdmin,run:p("member")},f("owner")&&{icon:"Crown",label:i.makeOwner,run:()=>tt(i.makeOwner,O(i.makeOwnerHint,{name:m}),p("owner"))},l&&{icon:s?"Mic":"MicOff",label:s?i.allowWriting:i.muteMember,run:()=>o.setMuted(t,e,!s).then(u)},f(h)&&{icon:"UserMinus",label:i.removeMember,isDanger:!0,run:()=>tt(i.removeMember,O(i.removeMemberHint,{name:m}),p(h))}]}function lc({group:t,member:e}){let o=nt(e),n=O(i.optionsFor,{name:o}),r=s=>ut(s,n,cc(t,e));return a`
        <li class="row">
            <${rt} address=${e.address} name=${o} detail=${lt(e)?i.you:e.address} />
            ${e.isMuted&&a`<${N} name="MicOff" label=${i.muted} />`}
            ${ne(e)&&a`<span class="chip">${e.role==="owner"?i.owner:i.admin}</span>`}
            ${!lt(e)&&a`<${ft} label=${n} onClick=${r} />`}
        </li>
    `}function Qo({group:t}){let e=$(X(t))?.mayInvite,o=$(Dt)?a`<${A} icon="Link" label=${i.inviteByLink} onClick=${()=>Kt(t)} />`:a`<small class="search-note">${i.noLinks}</small>`;return a`
        ${e&&a`<${A} icon="UserPlus" label=${i.addMembers} onClick=${()=>ni(t)} />`}
        ${e&&J(t)&&o}
    `}function mc({group:t}){let e=$(j(t)),o=$(X(t)),r=!(o?.isForEverybody||o?.isAnonymous&&!o.mayModerate)&&e.length>0,{error:s,isLoading:c}=Q(()=>ct(t),[t]);return a`
        <div class="section">
            <h3>${i.members}${r&&` (${e.length})`}</h3>
            <${Qo} group=${t} />
            ${s&&a`<p class="problem" role="alert">${Et(s)}</p>`}
            ${c&&e.length===0&&a`<${Y} />`}
            <ul aria-label=${i.members}>
                ${e.map(l=>a`<${lc} key=${l.address??l.nickname} group=${t} member=${l} />`)}
            </ul>
        </div>
    `}function uc({group:t}){$(d().conversations);let e=M(t),o=$(X(t)),n=o?.mayEdit&&!e.left,r=n&&!o?.isForEverybody,s=e.isPublic?i.publicGroup:i.privateGroup,c=()=>ss(e);async function l(m){await d().groups.setProfile(t,m),await Dn(t)}return a`
        <${Ge} address=${t} name=${e.name} isGroup onName=${n&&l} onPicture=${n&&l} />
        ${!e.left&&a`
            ${!J(t)&&a`<small class="search-note">${i.remoteGroup} ${e.isPublic?i.remotePublic:i.remotePrivate}</small>`}
            <div class="section"><${mo} address=${t} /></div>
            <${mc} group=${t} />
            <div class="section">
                <h3>${o?.isForEverybody?i.channelForEverybody:s}</h3>
                ${r&&(e.isPublic||J(t))&&a`<${ns} group=${t} isPublic=${e.isPublic} />`}
                ${r&&J(t)&&a`<${rs} group=${t} isChannel=${o?.isChannel} />`}
                ${r&&!e.isPublic&&J(t)&&a`<${is} group=${t} />`}
                ${o?.isAnonymous&&a`<${A} icon="Pencil" label=${i.nameInGroup} onClick=${()=>Bo(t)} />`}
                <${A} icon="Copy" label=${i.copyAddress} onClick=${()=>At(t)} />
                <${A} icon="LogOut" label=${i.leaveGroup} isDanger onClick=${()=>uo(e)} />
                ${o?.mayDelete&&a`
                    <${A} icon="Trash2" label=${i.deleteGroup} isDanger onClick=${c} />
                `}
            </div>
        `}
    `}var fc=36e5,pc=[{count:1,unit:"hour",hours:1},{count:8,unit:"hour",hours:8},{count:1,unit:"week",hours:168}],cs=t=>t?O(i.mutedUntil,{time:Jn(t)}):i.muted,fo=({summary:t})=>t.muted&&a`<${N} name="BellOff" label=${cs(t.mutedUntil)} />`;function dc(t){I(i.mute,e=>{function o(r){let s=r&&Date.now()+r*fc;e(),L(d().conversation(t).setFlags({muted:!0,mutedUntil:s}),cs(s))}let n=pc.map(({count:r,unit:s,hours:c})=>{let l=r.toLocaleString(Gt,{style:"unit",unit:s,unitDisplay:"long"});return a`<${A} icon="Clock" label=${l} onClick=${()=>o(c)} />`});return a`
            <p>${i.muteHint}</p>
            <div class="choices">
                ${n}
                <${A} icon="BellOff" label=${i.muteAlways} onClick=${()=>o()} />
            </div>
        `})}function ls({address:t,muted:e,mentionsOnly:o,isGroup:n,left:r}){let s=d().conversation(t);async function c(){await s.setFlags({mentionsOnly:!o}),o?G(i.allMessagesHint):G(se(t)?i.mentionsEncrypted:i.mentionsOnlyHint)}return[e?{icon:"Bell",label:i.unmute,run:()=>s.setFlags({muted:!1})}:{icon:"BellOff",label:i.mute,run:()=>dc(t)},n&&!r&&!e&&{icon:o?"Bell":"AtSign",label:o?i.allMessages:i.mentionsOnly,run:c}]}function po(t){let{address:e,name:o,pinned:n,archived:r,markedUnread:s,unread:c,latest:l,isGroup:m,left:u}=t,f=d().conversation(e),p=()=>q.get().address===e&&Yt();async function h(){let x=ie(e);l&&f.markRead(l,{includesUnreadable:!0,isPrivate:x}),s&&await f.setFlags({markedUnread:!1})}function g(){return p(),f.setFlags({markedUnread:!0})}function w(){let x=O(m?i.hideGroupHint:i.deleteChatHint,{name:T(e,o)}),P=m&&Se(e)||xe([d().address])?`${x} ${i.keptForAdmins}`:x,V=l;tt(i.deleteChat,P,async()=>{let R=M(e).latest,$t=R&&R.key!==V?.key&&R.time>=(V?.time??0);try{if(!$t)return await f.delete().then(p)}catch(st){if(Ct(st)!=="conflict")throw st}throw V=M(e).latest,new it(i.chatChanged)})}let v=c>0||s?{icon:"CheckCheck",label:i.markRead,run:h}:{icon:"MessageSquareDot",label:i.markUnread,run:g},y=kn(e)&&(!!l||m),b={icon:"Trash2",label:i.deleteChat,isDanger:!0,run:w};return e.includes("/")?[c>0&&v,b]:[y&&{icon:n?"PinOff":"Pin",label:n?i.unpin:i.pin,run:()=>f.setFlags({pinned:!n})},...ls(t),y&&{icon:r?"ArchiveRestore":"Archive",label:r?i.unarchive:i.archive,run:()=>f.setFlags({archived:!r}).then(()=>r||p())},y&&v,m&&!u&&{icon:"LogOut",label:i.leaveGroup,isDanger:!0,run:()=>uo(t)},y&&b]}var $c=20;function hc(t){let{state:e}=$(d().status),o=t.flatMap(({address:n,isGroup:r,latest:s})=>r&&J(n)&&s?.sender&&!s.isOwn?s.sender:[]);Ft(()=>{if(e!=="online")return;let n=()=>Bn(o).catch(console.warn);return n(),d().people.onProfile(r=>o.includes(r)&&n())},[e,o.join()])}function ye({chats:t,label:e=i.chats,onOpen:o}){let{address:n}=$(q),[r,s]=S($c);Ft(()=>s(1/0),[]),hc(t);let c=t.slice(0,r);return a`
        <ul aria-label=${e} onClick=${o}>
            ${c.map(l=>a`<${wc} key=${l.address} summary=${l} isOpen=${l.address===n} />`)}
        </ul>
    `}function wc({summary:t,isOpen:e}){let{address:o,isGroup:n,latest:r,muted:s,pinned:c,unread:l,markedUnread:m,unsentState:u}=t,f=s||t.mentionsOnly,p=wt(o,t.name),h=O(i.optionsFor,{name:p}),g=v=>ut(v,h,po(t));return z(()=>a`
        <li class=${H("chat-row",{unread:l||m,muted:f})}>
            <button class="row" aria-current=${e} onClick=${()=>F(o)} ...${Ee(g)}>
                <${mt} address=${o} name=${p} isGroup=${n} />
                <span class="row-text">
                    <span class="line">
                        <bdi class="name">${p}</bdi>
                        ${r&&a`<time>${Ne(r.time)}</time>`}
                    </span>
                    <span class="line">
                        <span class="detail"><${bc} summary=${t} isOpen=${e} /></span>
                        ${u&&a`<${he} state=${u} />`}
                        <${fo} summary=${t} />
                        ${c&&a`<${N} name="Pin" label=${i.pinned} />`}
                        ${t.mentioned&&a`<${gc} />`}
                        ${(l>0||m)&&a`<${Jo} count=${m?0:l} />`}
                    </span>
                </span>
            </button>
            <${ft} icon="ChevronDown" label=${h} onClick=${g} />
        </li>
    `,[t,e,p,kt(Date.now())])}function Jo({count:t}){let e=t>99?"99+":t||"";return a`<span class="badge" role="img" aria-label=${O(i.unreadCount,{count:e}).trim()}>${e}</span>`}function gc(){return a`<span class="badge mentioned"><${N} name="AtSign" label=${i.mentioned} /></span>`}function bc({summary:t,isOpen:e}){let{address:o,latest:n,isGroup:r,left:s,reaction:c}=t,l=d().conversation(o),m=$(l.typing),[u]=$(xt(o)).files,f=$(l.draft)||u&&(W(u)?.kind==="voice"?i.voice:u.name);return $(j(o)),$(Fn(n?.sender??"")),s?t.isGone?i.groupGone:i.notMember:m.length>0?a`<em>${Ke(m,{address:o,isGroup:r})}</em>`:f&&!e?a`
            <em>${i.draft}</em>
            ${` ${f}`}
        `:n?c&&!t.unread?qe(t):a`
        ${n.isOwn&&!n.pendingChange&&!["sent",t.unsentState].includes(n.state)&&a`<${he} state=${n.state} />`}
        ${(r||n.isOwn)&&a`
            <bdi>${_(n).name}</bdi>
            ${": "}
        `}
        <${le} message=${n} />
    `:i.noMessages}var ms=18;function us(t){let e=[...t];return e.length<=ms?t:`…${e.slice(-ms).join("").replace(/^\S*\s(?=\S)/,"")}`}function fs(t,e){let[o]=cn(e);if(!o)return;let n="",r=[];for(let{0:m,index:u}of t.matchAll(/.[\p{M}\uff9e\uff9f]*/gsu))for(n+=an(m);r.length<n.length;)r.push(u);let s=[...n.matchAll(new RegExp(o,"g"))].map(({index:m})=>m),c=s.find(m=>!/[\p{L}\p{N}]/u.test(n[m-1]??""))??s[0];if(c===void 0)return;let l=r[c+o.length-1];return{start:r[c],end:r.find(m=>m>l)??t.length}}var Yo=new Map;at.subscribe(()=>Yo.clear());function ps(t,e){let o=()=>({conversation:e,onDevice:e?fr(e):!1}),n=async()=>t?d().searchInPages(t,o()):void 0,[r,s]=S(0);k(()=>d().onRetraction(()=>s(m=>m+1)),[]);let{value:c,...l}=Q(n,[t,r],Ao);return{first:c,...l}}var ds=({address:t,isGroup:e})=>e&&!J(t);function $s({query:t,onOpen:e}){let o=$(d().conversations)??[],{found:n,isLoading:r}=fe(t),s=ps(t),c=o.filter(({address:m,name:u})=>m===t||St(T(m,u),t)),l=n.filter(m=>!c.some(({address:u})=>u===m.address));return a`
        ${c.length>0&&a`
            <h3>${i.chats}</h3>
            <${ye} chats=${c} onOpen=${e} />
        `}
        <${ce} people=${l} onOpen=${e} />
        <${ws} query=${t} ...${s} hasOthers=${r||c.length+l.length>0} />
        <${vo} />
        ${o.some(ds)&&a`<small class="search-note">${i.remoteNotSearched}</small>`}
    `}var hs=t=>I(i.searchChat,()=>a`<${yc} address=${t} />`,"drawer");function yc({address:t}){let[e,o]=S(Yo.get(t)??""),n=ps(e.trim(),t);return k(()=>{Yo.set(t,e)},[e]),a`
        <${Tt} label=${i.search} value=${e} onChange=${o} autofocus />
        <div class="picker">
            ${ds(M(t))?a`<small class="search-note">${i.remoteGroup} ${i.searchedHere}</small>`:a`<${vo} address=${t} />`}
            ${e.trim()&&a`<${ws} query=${e.trim()} ...${n} isOneChat />`}
        </div>
    `}function ws({query:t,first:e,isLoading:o,error:n,hasOthers:r,isOneChat:s}){return o?a`<${Y} />`:n?a`<${K} icon="CircleAlert" text=${Et(n)} />`:e&&a`<${vc} key=${e} ...${{query:t,first:e,hasOthers:r,isOneChat:s}} />`}function vc({query:t,first:e,hasOthers:o,isOneChat:n}){let[{messages:r,loadOlder:s},c]=S(e),[l,m]=S(!1);async function u(){l||!s||(m(!0),await L(s().then(c)),m(!1))}let f=s?i.nothingFoundYet:i.nothingFound;return a`
        ${r.length>0?a`
            <h3>${i.messages}</h3>
            <ul aria-label=${i.messages}>
                ${r.map(p=>a`<${xc} ...${{message:p,query:t,isOneChat:n}} />`)}
            </ul>
        `:!o&&a`<${K} icon="Search" text=${f}><small>${i.matchesBeginnings}</small><//>`}
        ${s&&a`
            <div class="search-older">
                <button class="button" aria-disabled=${l} onClick=${u}>
                    ${l&&a`<span class="spinner"></span>`}${i.searchOlder}
                </button>
            </div>
        `}
    `}function kc(t,e){let o=jt(t).text;for(let n of[o,...ot(t).map(({name:r})=>r)]){let r=fs(n,e);if(r)return a`
            ${us(n.slice(0,r.start))}
            <mark>${n.slice(r.start,r.end)}</mark>
            ${n.slice(r.end)}
        `}return o}function xc({message:t,query:e,isOneChat:o}){let{address:n,isGroup:r,name:s}=M(t.conversation),c=wt(n,s),l=_(t),m=o?l:{address:n,name:c,isGroup:r},u=z(()=>kc(t,e),[t,e]);return a`
        <li>
            <button class="row" onClick=${()=>F(n,{...t})}>
                <${mt} ...${m} size="medium" />
                <span class="row-text">
                    <span class="line">
                        <bdi class="name">${m.name}</bdi>
                        <time>${Ne(t.time)}</time>
                    </span>
                    <span class="detail">
                        ${!o&&(r||t.isOwn)&&`${l.name}: `} ${u}
                    </span>
                </span>
            </button>
        </li>
    `}var gs=t=>I(i.contactInfo,()=>a`<${Sc} address=${t} />`,"drawer");function Zo(t){tt(i.block,O(i.blockHint,{name:T(t)}),()=>d().people.block(t))}function Sc({address:t}){let{people:e}=d(),o=$(e.contacts).find(l=>l.address===t),n=$(e.blocked).includes(t),r=({name:l})=>e.add(t,l),s=()=>L(e.add(t),i.requestSent),c=()=>tt(i.removeContact,i.removeContactHint,()=>e.remove(t));return a`
        <${Ge} address=${t} name=${o?.name||M(t).name} onName=${o&&r} />
        <div class="section">
            <${mo} address=${t} />
            <${A} icon="Copy" label=${i.copyAddress} onClick=${()=>At(t)} />
            ${o?a`<${A} icon="UserMinus" label=${i.removeContact} onClick=${c} />`:a`<${A} icon="UserPlus" label=${i.addContact} onClick=${s} />`}
            ${n?a`<${A} icon="Ban" label=${i.unblock} onClick=${()=>L(Me(t))} />`:a`<${A} icon="Ban" label=${i.block} isDanger onClick=${()=>Zo(t)} />`}
        </div>
    `}var bs=12;function Oc({address:t,isGroup:e,left:o}){let n=$(d().conversation(t).typing),r=$(j(t)),s=$(d().people.contacts).find(u=>u.address===t),c=$(d().people.blocked).includes(t),l=$(X(t)),m=qo();if(!d().conversations.get())return"";if(n.length>0)return Ke(n,{address:t,isGroup:e});if(l?.isForEverybody&&!o)return i.channelForEverybody;if(e){let u=r.filter(f=>!lt(f));return o||u.length===0?i.group:[...u.slice(0,bs).map(nt),u.length>bs?"…":i.you].join(", ")}return s?m||c||s.presence==="offline"?"":i[s.presence]:t}function ys({summary:t}){let{address:e,isGroup:o}=t,n=d().conversations.get()?t.name:i.title,r=o?i.groupInfo:i.contactInfo,s=()=>o?as(e):gs(e);function c(l){let m=!o&&!d().people.blocked.get().includes(e);ut(l,i.chatOptions,[{icon:"Info",label:r,run:s},{icon:"Image",label:i.gallery,run:()=>Xo(e)},ur(e),...po(t),m&&{icon:"Ban",label:i.block,isDanger:!0,run:()=>Zo(e)}])}return a`
        <div class="bar chat-header">
            <${C} icon="ArrowLeft" label=${i.back} look="back" onClick=${Yt} />
            <h2>
                <button class="row" title=${r} onClick=${s}>
                    <${rt} address=${e} name=${n} isGroup=${o} detail=${Oc(t)} />
                </button>
            </h2>
            <${fo} summary=${t} />
            <${Rr} address=${e} />
            <${C} icon="Search" label=${i.searchChat} onClick=${()=>hs(e)} />
            <${ft} label=${i.chatOptions} onClick=${c} />
        </div>
    `}function vs(t,e,o,n){let{start:r,end:s}=o.beforeDrawing(e),{isAtEnd:c}=o,[l,m]=S("idle"),[u,f]=S(""),p=et(),h=async()=>m("idle");function g(b){l==="idle"&&(m("loading"),b().then(h,()=>m("failed")))}function w(){let b=o.nearEdges();b.top&&r===0&&e.hasOlder?g(t.loadOlder):b.bottom&&s===e.messages.length&&e.hasNewer&&g(t.loadNewer);let x=e.messages.slice(r,s).find(({key:E})=>E===o.topKey);f(x?re(x.time):""),o.isAtEnd!==c&&p(),n()}function v(){o.measure();let b=o.nearEdges();b.top&&r>0||b.bottom&&s<e.messages.length?p():w()}let y=B(()=>{});return y.current=()=>{o.restore(),w()},Bt(h),k(()=>y.current()),k(()=>{let b=o.element.current,x=new ResizeObserver(()=>y.current());return b&&[b,...b.children].forEach(E=>x.observe(E)),()=>x.disconnect()},[]),{start:r,end:s,day:u,onScroll:v,retry:h,hasFailed:l==="failed"}}var Cc=500,Ec={messages:[],isLoading:!0,hasOlder:!1,hasNewer:!1};function Ac(t){let e=et();D(window,"focus",e),D(window,"blur",e),D(document,"visibilitychange",e);let o=Tn(),n=$(d().status).state==="online",r=!$(d().isListCurrent)&&n;return!document.hidden&&!o&&!r&&(t||document.hasFocus())}function Mc({address:t,markedUnread:e}){let o=d().conversation(t),n=B({timer:0,message:void 0}).current;function r(){clearTimeout(n.timer),n.message&&at.get()&&o.markRead(n.message,{isPrivate:ie(t)}),n.message=void 0}return k(()=>(e&&o.setFlags({markedUnread:!1}).catch(console.warn),r),[]),D(document,"visibilitychange",r),({message:s,isNewest:c})=>{n.message||Fe(t).catch(console.warn),n.message=s,clearTimeout(n.timer),c?r():n.timer=setTimeout(r,Cc)}}function ks({timeline:t,scroller:e,unread:o},n,r){let s=et(),[c,l]=S(!1),m=$(d().status).state,u=Ac(o.isOpening),f=Mc(n);e.measure();let{isFollowing:p,anchorKey:h}=e,w={isAttentive:u,isFollowing:p,mayLoad:m==="online"&&!c,topKey:h},{needs:v,target:y,goesToEnd:b}=o.update(r,n,w);y&&e.goTo(y,!1),b&&e.goToEnd();async function x(){if(v==="oldestKey"){let P=await d().conversation(n.address).firstUnread();return o.oldestKey=P?.key??"",s()}await t.loadOlder(),l(t.get()===r)}k(()=>l(!1),[m]),k(()=>{v&&x().catch(()=>l(!0))},[v,v==="older"&&r]);function E(){let P=u&&o.see(e.bottomKey,e.anchorKey);P&&f(P)}return{state:v&&o.isOpening&&p?Ec:r,markSeen:E}}function xs({address:t}){let[e,o]=S("");function n(r){r.conversation===t&&o(`${_(r).name}: ${jt(r).text}`)}return k(()=>d().onMessage(n),[t]),Ft(()=>{let r=setTimeout(()=>o(""),2e3);return()=>clearTimeout(r)},[e]),a`<div class="unseen" aria-live="polite">${e}</div>`}var Tc=20,Lc=Ce(".select input, .message:not(:has(.select)) [aria-haspopup], .event button");async function Pc(t,e){for(let o=0;o<Tc;o++){let n=t.get().messages.find(r=>r.key===e.key)?.replyTo?.key;if(n)return n;await t.loadOlder()}throw new it(i.originalMissing)}function Ic(t,e){let o=$(t),n=()=>o.messages.filter(({ids:r})=>!r.stanza);return z(()=>e&&o.error?{...o,messages:n(),hasOlder:!1}:o,[o,e])}function Os({summary:t,place:e,onShowNewest:o}){let{timeline:n,scroller:r,unread:s}=e,c=et(),l=Ic(n,t.left);if(e.destination&&!l.isLoading){let R=Rc(l.messages,e.destination);e.unfolded.add(R),p(R),e.destination=void 0}let m=ks(e,t,l);e.seeksMention&&!s.isOpening&&(e.seeksMention=!1,g());let u=z(()=>({...m.state,messages:$i(m.state.messages)}),[m.state]),f=vs(n,u,r,m.markSeen);function p(R){s.hold(),r.goTo(R,!0)}function h(){if(!s.isLineBelow(r.bottomKey))return o();r.goTo(s.line,!1),c()}function g(){let R=d().conversation(t.address),$t=s.unseen.find(st=>R.mentionsUser(st));return $t?(s.release(),r.goTo($t.key,!0),!0):!1}function w(){u.hasNewer?Mr(t.address):g()?c():h()}let v=B(null);function y(){for(let R of v.current?.getAnimations()??[])R.currentTime=0;f.onScroll()}let b=z(()=>R=>{L(Pc(n,R).then(p)).then(c)},[]),{address:x,isGroup:E}=t,P=j(x).get(),V={timeline:n,isGroup:E,mayWrite:!Pt(x),mayReact:Ie(x),members:P,onShowOriginal:b};return a`
        <div class=${H("history",{"of-group":E})}>
            <div
                ref=${r.element}
                class="log"
                role="log"
                aria-live="off"
                aria-label=${i.messages}
                tabindex="0"
                onScroll=${y}
                onKeyDown=${Lc}
            >
                <div class="log-content">
                    ${u.hasOlder&&a`<${Ss} ...${f} />`}
                    <${Nc} state=${u} summary=${t} />
                    ${Ai(u.messages,f,s.line,V)}
                    ${P.length===1&&!t.left&&a`
                        <div class="first-steps"><${Qo} group=${x} /></div>
                    `}
                    ${u.hasNewer&&a`<${Ss} ...${f} />`}
                </div>
            </div>
            ${f.day&&a`<p ref=${v} class="day floating" aria-hidden="true">${f.day}</p>`}
            ${(!r.isAtEnd||s.isHeld&&t.unread>0)&&a`
                ${t.mentioned&&a`
                    <div class="to-mention">
                        <${C} icon="AtSign" label=${i.toMention} onClick=${w} />
                    </div>
                `}
                <div class="to-newest">
                    ${t.unread>0&&a`<${Jo} count=${t.unread} />`}
                    <${C} icon="ChevronDown" label=${i.toNewest} onClick=${h} />
                </div>
            `}
        </div>
    `}function Rc(t,e){let o=t.filter(({time:r})=>r<=e.time).reverse();return(t.find(({key:r})=>r===e.key)??o.find(({text:r})=>r===e.text)??o[0])?.key??e.key}function Ss({hasFailed:t,retry:e}){return a`
        <div class="edge">
            ${t?a`<button class="button" onClick=${e}>${i.loadMore}</button>`:a`<${Y} />`}
        </div>
    `}function Nc({state:{isLoading:t,error:e,messages:o},summary:{left:n,isGone:r}}){let s=$(d().status).state==="offline";return r?null:t?s?a`<${K} icon="WifiOff" text=${i.historyOffline} />`:a`<${Y} />`:e?a`<${K} icon="Info" text=${n?i.membersOnly:i.noHistory} />`:o.length===0&&a`<${K} icon="MessageCircle" text=${i.sayHello} />`}var Dc=1e3;function Fc({address:t,isGroup:e,left:o}){let{state:n}=$(d().status);$(j(t)),k(()=>{if(!e||o||n!=="online")return;let r=0,s=()=>{r=0,ct(t).catch(console.warn)};s();let c=m=>{(m===t||j(t).get().some(f=>f.address===m))&&(r||=setTimeout(s,Dc))},l=[d().groups.onMembers(c),d().people.onProfile(c)];return()=>{for(let m of l)m();clearTimeout(r)}},[e,o,n])}function Bc(){let t=B(null),e=B(document.activeElement).current;return k(()=>(t.current?.contains(document.activeElement)||t.current?.focus(),()=>{!q.get().address&&e instanceof HTMLButtonElement&&e.focus({preventScroll:!0})}),[]),t}function Cs({summary:t,around:e}){let{address:o}=t,n=Tr(o,e),{timeline:r,scroller:s}=n;$(d().people.blocked);let c=et(),l=Bc();Fc(t);function m(){if(r.get().hasNewer)return ae(o),F(o);n.unread.release(),s.goToEnd(),c()}let u=Pt(o),f={timeline:r,onShowNewest:m};return a`
        <section ref=${l} class="chat" tabindex="-1" aria-label=${wt(o,t.name)} onKeyDown=${_i}>
            <${Wr} timeline=${r}><${ys} summary=${t} /><//>
            <${lo} />
            <${io} />
            <${Os} key=${n} summary=${t} place=${n} onShowNewest=${m} />
            ${!u&&a`<${ri} group=${o} />`}
            ${u?a`<${Gc} summary=${t} obstacle=${u} />`:a`<${es} address=${o} ...${f} />`}
            <${xs} address=${o} />
        </section>
    `}function Gc({summary:{address:t,mayRejoin:e},obstacle:o}){let n=(r,s)=>a`<button class="button" onClick=${()=>L(s(t))}>${r}</button>`;return a`
        <div class="read-only">
            <p role="status">${i[o]}</p>
            ${o==="youBlocked"&&n(i.unblock,Me)}
            ${o==="notMember"&&e&&n(i.rejoin,r=>d().groups.join(r))}
        </div>
    `}var tn=()=>I(i.newChat,()=>a`<${_c} />`,"tall");function _c(){let[t,e]=S(""),{found:o,isLoading:n}=fe(t.trim()),r=$(Dt);return a`
        <${Tt} label=${i.nameOrUsername} value=${t} onChange=${e} autofocus=${!_t()} />
        <div class="picker">
            ${!t&&a`
                <${A} icon="Users" label=${i.newGroup} onClick=${we} />
                <${A} icon="AtSign" label=${i.joinGroup} onClick=${oi} />
                ${r&&a`<${A} icon="UserPlus" label=${i.invite} onClick=${()=>Kt()} />`}
            `}
            <${ce} people=${o} />
            ${t&&o.length===0&&a`<${Mo} query=${t} isLoading=${n} onTry=${F} />`}
        </div>
    `}function $o(){return a`
        <div class="first-steps">
            <${A} icon="Search" label=${i.findPerson} onClick=${tn} />
            <${A} icon="Users" label=${i.newGroup} onClick=${we} />
            ${$(Dt)&&a`<${A} icon="UserPlus" label=${i.invite} onClick=${()=>Kt()} />`}
        </div>
    `}var en="eiderSilent";var Uc=[[660,0],[990,.09]],Es=.25,yt,on=-1/0,me=()=>localStorage.getItem(en)===null;function As(){me()?localStorage.setItem(en,"true"):localStorage.removeItem(en),ho(),nn()}function ho(){yt||!me()||!globalThis.AudioContext||(yt=new AudioContext,yt.resume().then(Ms,console.warn))}function Ms(){performance.now()-on>=2e3/2&&yt?.suspend().catch(console.warn)}function nn(){if(!(!yt||!me()||performance.now()-on<2e3)){on=performance.now(),yt.resume().catch(console.warn);for(let[t,e]of Uc){let o=yt.currentTime+e,n=new OscillatorNode(yt,{frequency:t}),r=new GainNode(yt);r.gain.setValueAtTime(.12,o),r.gain.exponentialRampToValueAtTime(.001,o+Es),n.connect(r).connect(yt.destination),n.start(o),n.stop(o+Es)}setTimeout(Ms,2e3)}}function Ts(){let{groups:t,people:e}=d(),o=$(t.invitations),n=$(e.requests);return o.length+n.length===0?null:a`
        <ul aria-label=${i.requests}>
            ${o.map(r=>a`<${Hc} key=${r.group} ...${r} />`)}
            ${n.map(r=>a`
                <li key=${r} class="request">
                    <div class="row"><${rt} address=${r} detail=${O(i.wantsContact,{address:r})} /></div>
                    <${Ls}
                        accept=${()=>e.add(r).then(()=>F(r))}
                        decline=${()=>e.remove(r)}
                    />
                </li>
            `)}
        </ul>
    `}function Hc({group:t,name:e=i.group,from:o}){let{groups:n}=d(),r=O(i.invitedBy,{name:wt(o)});return a`
        <li class="request">
            <div class="row"><${rt} name=${e} detail=${r} isGroup /></div>
            <${Ls}
                accept=${()=>n.join(t).then(()=>ue(t))}
                decline=${()=>n.leave(t)}
            />
        </li>
    `}function Ls({accept:t,decline:e}){return a`
        <div class="buttons">
            <button class="button" onClick=${()=>L(e())}>${i.decline}</button>
            <button class="button primary" onClick=${()=>L(t())}>${i.accept}</button>
        </div>
    `}var Wc=8,jc=20,Vc=Ce("input, button.row");function Kc(t){ut(t,i.menu,[{icon:"Users",label:i.newGroup,run:we},Dt.get()&&{icon:"UserPlus",label:i.invite,run:Kt},{icon:"Smile",label:i.profile,run:So},{icon:me()?"BellOff":"Bell",label:me()?i.soundOff:i.soundOn,run:As},{icon:"KeyRound",label:i.account,run:()=>open($r(),"_blank","noopener")},{icon:"LogOut",label:i.logOut,isDanger:!0,run:hr}])}function Ps(){let[t,e]=S(""),{address:o}=d();return Qt(t!=="",()=>e("")),a`
        <section class="sidebar" aria-label=${i.chats} onKeyDown=${Vc}>
            <div class="bar">
                <button class="icon-button" aria-label=${i.profile} title=${i.profile} onClick=${So}>
                    <${mt} address=${o} name=${wt(o)} size="small" />
                </button>
                <h2>${i.chats}</h2>
                <${C} icon="SquarePen" label=${i.newChat} onClick=${tn} />
                <${ft} label=${i.menu} onClick=${Kc} />
            </div>
            <${Tt} label=${i.search} value=${t} onChange=${e} />
            <${lo} />
            <${io} />
            <${sr} />
            <div class="sidebar-content">
                ${t.trim()?a`<${$s} query=${t.trim()} onOpen=${()=>e("")} />`:a`<${qc} />`}
            </div>
            <${dr} isDismissible />
        </section>
    `}function qc(){let[t,e]=S(!1),o=$(d().conversations),n=$(d().groups.invitations),r=o?.filter(u=>u.archived)??[];if(k(()=>e(!1),[r.length===0]),Qt(t,()=>e(!1)),!o)return a`<${zc} />`;if(t)return a`
            <${A} icon="ArrowLeft" label=${i.allChats} onClick=${()=>e(!1)} />
            <h3>${i.archived}</h3>
            <${ye} chats=${r} label=${i.archived} />
        `;let s=r.flatMap(({unsentState:u})=>u??[]),c=s.find(u=>u!=="queued")??s[0],l=n.map(({group:u})=>u),m=o.filter(u=>!u.archived&&!(u.left&&l.includes(u.address)));return a`
        ${r.length>0&&a`
            <${A}
                icon="Archive"
                label="${i.archived} (${r.length})${c?` · ${i[Lo[c].label]}`:""}"
                onClick=${()=>e(!0)}
            />
        `}
        <${Ts} />
        <${ye} chats=${m} />
        ${o.length<Wc&&a`<${Xc} conversations=${o} />`}
    `}function Xc({conversations:t}){let e=$(d().people.contacts);if(e.length+t.length===0)return a`<${K} icon="MessageCircle" text=${i.noChats}><${$o} /><//>`;let o=e.filter(n=>!t.some(({address:r})=>r===n.address));return a`<${ce} people=${o.slice(0,jc)} />`}function zc(){return a`
        <div class="skeleton" role="progressbar" aria-label=${i.loading}>
            ${Array.from({length:6},()=>a`
                    <div class="row">
                        <span class="avatar"></span>
                        <span class="row-text"></span>
                    </div>
                `)}
        </div>
    `}function Is({muted:t,mentionsOnly:e},o,{hasFocus:n,isChatOpen:r,mayNotify:s}){if(!(t||e&&!o||n&&r))return!n&&s?"notification":"sound"}var Rs=t=>t.filter(({muted:e,mentioned:o})=>e&&o).length,wo=class{#t;find(e){let o=this.#t,n=e.flatMap(({reaction:s})=>s?.id??[]),r=e.filter(({reaction:s})=>s&&o&&!o.has(s.id));return this.#t=new Set([...[...o??[]].slice(-5e3),...n]),r}};var Ns=()=>globalThis.Notification?.permission==="granted"&&!!at.get()?.isTrusted;async function Ds(t,e,o){await t.showNotification(e,{icon:"icon.png",...o});for(let n of await t.getNotifications({tag:o.tag}))n.body!==o.body&&xo(t,n)}async function sn(t,e){!document.hasFocus()&&Ns()&&await ko(o=>Ds(o,t,e))}function Fs(t,e,o,n){let{address:r,name:s,isGroup:c}=t,l=Is(t,e,{hasFocus:document.hasFocus(),isChatOpen:q.get().address===r,mayNotify:Ns()}),u={body:o,tag:r,renotify:!0,data:{jid:r,isRoom:c,key:n}};return l==="sound"&&nn(),l==="notification"&&sn(T(r,s),u).catch(console.warn),l}var rn=t=>d().conversation(t.conversation).mentionsUser(t);function Bs(t){let{text:e}=jt(t);return M(t.conversation).isGroup?`${_(t).name}: ${e}`:e}function Gs(t){t.call&&br()||Fs(M(t.conversation),rn(t),Bs(t),t.key)}function Qc(t,e){let{address:o,mentionsOnly:n,unread:r}=M(t.conversation),s=!n||rn(t);if(n&&s&&!rn(e)&&r>0)return Gs(t);ko(async c=>{let m=(await c.getNotifications({tag:o})).find(({data:f})=>f?.key===t.key);if(!m)return;let u={body:Bs(t),tag:o,data:m.data,silent:!0};s?await Ds(c,m.title,u):xo(c,m)}).catch(console.warn)}function Jc(){let{conversations:t,isListCurrent:e}=d(),o=new wo;function n(){if(e.get())for(let s of o.find(t.get()??[])){if(s.unread>0&&!document.hasFocus())continue;let c=qe(s);Fs(s,!1,c)==="sound"&&G(c)}}n();let r=[t.subscribe(n),e.subscribe(n)];return()=>r.forEach(s=>s())}function Yc(){let{invitations:t}=d().groups,e=t.get();return t.subscribe(o=>{for(let{group:n,name:r,from:s}of o){if(e.some(m=>m.group===n&&m.name===r))continue;let c=O(i.invitedBy,{name:T(s)}),l=e.some(m=>m.group===n);sn(r??i.group,{body:c,tag:n,silent:l}).catch(console.warn)}e=o})}function Zc(){let{requests:t}=d().people,e=new Set(t.get());return t.subscribe(o=>{for(let n of o.filter(r=>!e.has(r))){e.add(n);let r=O(i.wantsContact,{address:n});sn(T(n),{body:r,tag:`request ${n}`}).catch(console.warn)}})}function _s(){k(()=>d().onMessage(Gs),[]),k(()=>d().onEdit(Qc),[]),k(()=>d().onRetraction(e=>Fe(e).catch(console.warn)),[]),k(Jc,[]),k(Yc,[]),k(Zc,[]);let{value:t}=Q(()=>navigator.permissions.query({name:"notifications"}),[]);D(window,"click",ho),D(window,"keypress",ho),D(t,"change",()=>De().catch(console.warn))}function Us(){let t=$(d().conversations)??[],e=$(d().groups.invitations).length+$(d().people.requests).length,o=t.reduce((r,{muted:s,unread:c})=>r+(s?0:c),e),n=o+Rs(t);k(()=>(document.title=n>0?`(${n>99?"99+":n}) ${i.title}`:i.title,navigator.setAppBadge?.(o).catch(console.warn),()=>{document.title=i.title}),[o,n])}function fv(){let t=$(at),[e]=vn(o=>reportError(o));return e?a`
            <main class="login">
                <h1 class="unseen">${i.title}</h1>
                <${K} icon="CircleAlert" text=${i.failed}>
                    <button class="button primary" onClick=${()=>location.reload()}>${i.retry}</button>
                <//>
            </main>
        `:a`
        <${t?tl:Bi} key=${t} />
        <${Ln} />
    `}function tl(){let{address:t,around:e}=$(q);$(d().conversations),k(()=>d().people.onProfile(Gn),[]),k(()=>{Di()},[]),Qn(),_s(),Us(),Bt(os),Bt(De),D(kr,"message",wr),D(window,"keydown",En),D(window,"online",d().reconnect),D(window,"offline",Ri),D(document,"visibilitychange",()=>document.hidden||d().reconnect());let o=B(!1),n=$(d().isListCurrent);($(d().status).state==="offline"||n)&&(o.current=!0);let r=o.current&&t&&M(t);return a`
        <${yr} />
        <main class=${H("messenger",{"has-chat":r})}>
            <h1 class="unseen">${i.title}</h1>
            <${Ps} />
            ${r?a`<${Cs} key=${t} summary=${r} around=${e} />`:a`<${el} />`}
            <${ui} />
        </main>
    `}function el(){let{address:t}=$(q);return!$(d().conversations)||t?a`<div class="welcome"><${Y} /></div>`:a`
        <div class="welcome">
            <img src="icon.svg" alt="" width="88" height="88" />
            <h2>${i.welcome}</h2>
            <p>${i.welcomeHint}</p>
            <${$o} />
            <small>${i.privacy}</small>
        </div>
    `}export{Rt as a,dl as b,fe as c,Mo as d,Po as e,$e as f,jt as g,Gr as h,_r as i,Xe as j,Jr as k,Xp as l,ze as m,Ur as n,Js as o,Ys as p,Ye as q,Zs as r,co as s,qo as t,sn as u,hd as v,fv as w};
