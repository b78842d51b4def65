import{$a as i,$b as Gn,$c as ir,Aa as X,Ab as Cn,Ac as _,Ad as Oo,Ba as bn,Bb as q,Bc as jn,Bd as gr,Ca as a,Cc as Ut,Cd as wr,Da as U,Db as D,Dd as br,Ea as J,Eb as me,Ec as kt,Ed as yr,Fa as $,Fb as Qt,Fc as qn,Fd as vr,Ga as R,Gc as Re,Gd as kr,Ha as z,Hb as En,Hc as oe,Ia as Vt,Ib as An,Ic as Ne,Id as xr,J as sn,Ja as it,Jb as Mn,Jc as Xn,K as an,Ka as d,Kb as I,Kc as Pt,L as St,La as ce,Lb as Y,M as cn,Ma as yn,Mb as Tn,N as ln,Na as A,Nb as Ln,O as mn,Oa as jt,Ob as Gt,Oc as ne,P as un,Pa as qt,Pb as Pn,Pc as zn,Q as fn,Qa as vn,Qb as Ae,Ra as vt,Rb as In,Sa as ke,Sb as Rn,Sc as Qn,Ta as Z,Tb as Nn,Tc as Yn,Ua as kn,Ub as Dn,Uc as Jn,Va as xn,Vb as P,Vc as Zn,Wb as ht,Wc as tr,Xa as xe,Xb as Bn,Xc as er,Ya as Se,Yb as Fn,Yc as or,Za as Ot,Zb as _t,Zc as nr,_a as Bt,_b as Yt,_c as rr,ac as _n,ad as sr,bb as O,bc as Un,bd as ar,cb as Oe,cc as Hn,cd as cr,db as st,dc as Tt,dd as lr,eb as Ct,ec as Me,ed as yo,fb as Et,fc as W,fd as mr,gb as G,gc as et,gd as vo,ha as pn,hb as L,hc as Jt,hd as De,ib as Xt,ic as Te,id as ko,jb as H,jc as Le,jd as Be,kb as N,kc as Wn,kd as ur,lb as C,lc as Zt,ld as Fe,ma as dn,mb as M,md as ct,na as ve,nb as Q,nc as te,nd as rt,oa as $n,ob as j,od as Ge,pa as hn,pb as zt,pc as Kn,pd as xo,qb as Ft,qc as Vn,qd as fr,rb as Sn,rc as K,rd as pr,sb as On,sc as nt,sd as dr,ta as gn,tb as Ce,tc as dt,td as lt,ua as wn,ub as Ee,uc as ot,ud as mt,vc as Pe,vd as _e,wa as x,wb as tt,wc as at,xa as Dt,xb as At,xc as ee,xd as $r,ya as k,yb as le,yc as Lt,yd as hr,za as F,zb as Mt,zc as Ie,zd as So}from"./chunk-FFMVFPM4.js";var It=jt(()=>U(void 0)),Ue=t=>It(t.conversation).set({kind:"reply",message:t});function He(t){let{conversation:e,text:o,mentions:n}=t;It(e).set({kind:"edit",message:t,text:o,mentions:n})}var Sr=t=>({text:t.text,chosen:t.mentions,setText:(e,o=cn(t,e))=>It(t.message.conversation).set({...t,text:e,mentions:o})});var We=t=>t.offsetTop+t.offsetHeight,Ke=class{element={current:null};isAtEnd=!0;bottomKey;#t=!1;#e=!0;#s=0;#n="";#o;#r;goTo(e,o){this.#r={key:e,isHighlighted:o}}goToEnd(){this.measure(),this.isAtEnd=!0}holdTop(e){this.measure();let o=this.#i(e);o&&(this.isAtEnd=!1,this.#o={key:e,edge:o.offsetTop,isTop:!0})}detach(){this.#t=!0}get isFollowing(){return this.isAtEnd&&!this.#r}get anchorKey(){return this.#o?.key}beforeDrawing({messages:e,hasNewer:o}){this.measure();let n=this.#r?.key??(this.isAtEnd?void 0:this.#o?.key),r=n?e.findIndex(m=>m.key===n):-1;this.#t&&r<0&&(this.isAtEnd=!0);let s=e.length-140,c=Math.max(0,r<0?s:Math.min(r-55,s)),l=Math.min(e.length,c+140);return this.#e=l===e.length&&!o,{start:c,end:l}}measure(){if(!this.element.current||this.#t||this.#o?.isTop)return;let{scrollTop:e,scrollHeight:o,clientWidth:n,clientHeight:r}=this.element.current,s=`${n} ${r}`;o-e-r<24?this.isAtEnd||=this.#e:e<this.#s&&s===this.#n&&(this.isAtEnd=!1);let c=this.#a(),l=c.find(p=>We(p)>e),m=p=>Math.min(p.offsetTop+28,We(p))<=e+r,{key:u,caption:f}=c.filter(m).at(-1)?.dataset??{};this.#o=l&&{key:l.dataset.key,edge:We(l)},this.bottomKey=f??u,this.#s=e,this.#n=s}restore(){let e=this.element.current;if(!e)return;let[o,n]=[this.#i(this.#r?.key),this.#i(this.#o?.key)];if(o)this.isAtEnd=!1,e.scrollTop=o.offsetTop-e.clientHeight/3,this.#r?.isHighlighted&&o.animate({background:["var(--highlight)","transparent"]},3e3);else if(this.isAtEnd)e.scrollTop=e.scrollHeight;else if(n&&this.#o){let{edge:r,isTop:s}=this.#o,c=(s?n.offsetTop:We(n))-r;(c!==0||this.#t)&&(e.scrollTop=this.#s+c)}this.#r=this.#o=void 0,this.#t=!1,this.measure()}get topKey(){return this.isAtEnd||this.#s<24?void 0:this.#o?.key}nearEdges(){let{scrollTop:e=0,scrollHeight:o=0,clientHeight:n=0}=this.element.current??{};return{top:e<700,bottom:o-e-n<700}}#i(e){return e?this.#a().find(({dataset:o})=>o.key===e||o.caption===e):void 0}#a(){return[...this.element.current?.querySelectorAll("[data-key]")??[]]}};var Fs=3e5,Co=class{scroller=new Ke;unread=new In;unfolded=new Set;seeksMention=!1;#t;constructor(e,o){this.around=o,this.destination=o,this.timeline=o?d().conversation(e).timeline({around:o,...Ln}):Gt(e)}get isLongLeft(){return this.#t!==void 0&&Date.now()-this.#t>Fs}enter(){this.#t!==void 0&&(this.unread.reopen(!this.isLongLeft),this.#t=void 0)}leave(){this.#t=Date.now(),this.scroller.detach()}},ut=new Map;it.subscribe(()=>ut.clear());function re(t){let e=ut.get(t);e?.around&&e.timeline.close(),ut.delete(t)}function Or(t,e){let o=ut.get(t);o&&(e&&e!==o.around||o.isLongLeft&&A(t).unread>0||!o.around&&o.timeline!==Gt(t))&&re(t);let r=ut.get(t)??new Co(t,e);return ut.delete(t),ut.set(t,r),ut.size>Tn&&re([...ut.keys()][0]),r.enter(),r}var fl=t=>ut.get(t)?.unread.line??"";function Cr(t){re(t),Or(t).seeksMention=!0,D(t)}function Er(t,e){let o=Or(t,e);return k(()=>()=>{o.leave(),!(!o.timeline.get().error||ut.get(t)!==o)&&(re(t),o.around||Pn(t))},[o]),o}function Ve({conversation:t,key:e}){let o=ut.get(t),n=J(),r=!!o?.unfolded.has(e);function s(c){o?.unfolded[c?"add":"delete"](e),c&&o?.scroller.holdTop(e),n()}return[r,s]}var Eo=250;function ue(t){let{people:e,conversations:o}=d(),n=(o.get()??[]).filter(({isGroup:f,address:p})=>!f&&qt(p)),{value:r=[],isLoading:s}=z(()=>e.find(t),[t],t?Eo:0),l=[...[...$(e.contacts),...n,...r].filter(({address:f,name:p})=>St(`${P(f,p)} ${f.split("@")[0]}`,t)),...s?[]:r];qt(vt(t))&&l.push({address:vt(t)});let m=new Map;for(let{address:f,name:p}of l)m.set(f,m.get(f)??p);let u=[...m].map(([f,p])=>({address:f,name:p}));return u.sort((f,p)=>P(f.address,f.name).localeCompare(P(p.address,p.name),Bt)),{found:u,isLoading:s}}function ie({people:t,onOpen:e}){return t.length===0?null:a`
        <h3>${i.people}</h3>
        <ul aria-label=${i.people} onClick=${e}>
            ${t.map(({address:o,name:n})=>a`
                <li key=${o}>
                    <button class="row" onClick=${()=>D(o)}>
                        <${rt} address=${o} name=${n} />
                    </button>
                </li>
            `)}
        </ul>
    `}function Ao({query:t,isLoading:e,onTry:o}){if(e)return a`<${Q} />`;let n=`${ke(vt(t))}@${vn(d().address)}`;return a`
        <${j} icon="Search" text=${t?i.nobodyFound:i.typeName}>
            ${qt(n)&&a`
                <button type="button" class="button" onClick=${()=>o(n)}>
                    ${O(i.tryAddress,{address:n})}
                </button>
            `}
        <//>
    `}function Ar(t,e){let o=d().people.contacts.get().filter(({address:r})=>!e.includes(r));return[...new Set(o.flatMap(({groups:r=[]})=>r))].filter(r=>St(r,t.trim())).sort((r,s)=>r.localeCompare(s,Bt,{numeric:!0})).map(r=>({name:r,people:o.filter(({groups:s})=>s?.includes(r))})).filter(({people:r})=>r.length>1)}function Gs({query:t,selected:e,excluded:o,onChange:n}){return Ar(t,o).map(({name:r,people:s})=>{let c=e.filter(u=>!s.some(({address:f})=>f===u.address)),l=e.length-c.length===s.length,m=s.map(({address:u,name:f})=>({address:u,name:f}));return a`
            <label key="team ${r}" class="row">
                <${ct} name=${r} isGroup size="medium" />
                <span class="row-text">
                    <bdi class="name">${O(i.everybodyIn,{name:r})}</bdi>
                    <span class="detail">${O(i.peopleCount,{count:s.length})}</span>
                </span>
                <input type="checkbox" checked=${l} onChange=${()=>n(l?c:[...c,...m])} />
            </label>
        `})}function fe({selected:t,onChange:e,excluded:o=[],suggested:n=[],label:r=i.members,offersTeams:s}){let[c,l]=x(""),{found:m,isLoading:u}=ue(c.trim()),f=n.filter(({address:y,name:b})=>St(P(y,b),c.trim())),p=m.filter(y=>!f.some(({address:b})=>b===y.address)),h=[...f,...p].filter(({address:y})=>!o.includes(y)),w=y=>t.some(({address:b})=>b===y.address);function g(y){e(y),l("")}let v=y=>g(w(y)?t.filter(({address:b})=>b!==y.address):[...t,y]);return a`
        <${Mt} label=${i.nameOrUsername} value=${c} onChange=${l} />
        <div class="picker" role="group" aria-label=${r}>
            ${s&&a`<${Gs} ...${{query:c,selected:t,excluded:o}} onChange=${g} />`}
            ${h.map(y=>a`
                <label key=${y.address} class="row">
                    <${rt} ...${y} detail=${y.isGroup?i.group:void 0} />
                    <input type="checkbox" checked=${w(y)} onChange=${()=>v(y)} />
                </label>
            `)}
            ${h.length===0&&!(s&&Ar(c,o).length>0)&&a`<${Ao} query=${c} isLoading=${u} onTry=${l} />`}
        </div>
        <div class="chips">
            ${t.map(y=>a`
                <button type="button" class="chip" onClick=${()=>v(y)}>
                    ${P(y.address,y.name)}
                    <${N} name="X" label=${i.remove} />
                </button>
            `)}
        </div>
    `}var Mr=65e3,Tr=t=>t?{icon:"Video",text:i.videoCall}:{icon:"Phone",text:i.voiceCall};function Lr({address:t}){if(!So(t))return null;let e=[!1,!0].map(n=>{let{icon:r,text:s}=Tr(n);return{icon:r,label:s,run:()=>Oo(t,n)}}),o=n=>lt(n,i.call,e);return a`
        ${e.map(({icon:n,label:r,run:s})=>a`<${C} icon=${n} label=${r} look="call-kind" onClick=${s} />`)}
        <${C} icon="Phone" label=${i.call} look="call-menu" aria-haspopup="menu" onClick=${o} />
    `}var Pr=({call:t,time:e})=>t&&!t.outcome?e+Mr-Date.now():0;function Mo(t){let e=Pr(t),o=J();k(()=>{if(e<=0)return;let n=setTimeout(o,Math.min(e,Mr));return()=>clearTimeout(n)})}function Ir(t,e){let{isOwn:o}=t,n=e.outcome??(Pr(t)>0?"ringing":"missed"),r=!o&&(n==="missed"||n==="busy"),s=Tr(e.isVideo),c={ringing:"",missed:o?i.noAnswer:i.callMissed,busy:o?i.callBusy:i.callMissed,declined:i.callDeclined,failed:i.callFailed,answered:e.seconds===void 0?i.callAnswered:Pt(e.seconds)}[n];return{icon:r?"PhoneMissed":s.icon,text:s.text,detail:c,isMissed:r}}function Rr(t,e){let{icon:o,text:n,detail:r,isMissed:s}=Ir(t,e);return{icon:o,text:s?i.missedCall:r?`${n} · ${r}`:n}}function Nr({message:t,call:e}){Mo(t);let{conversation:o,isOwn:n}=t,{icon:r,text:s,detail:c,isMissed:l}=Ir(t,e),m=()=>Oo(o,e.isVideo);return a`
        <div class=${H("call-row",{missed:l})}>
            <${N} name=${r} />
            <p>${s} <small>${c}</small></p>
        </div>
        ${c&&So(o)&&a`<button class="link" onClick=${m}>${n?i.callAgain:i.callBack}</button>`}
    `}var pe="/me ",To={queued:{icon:"Clock",label:"waiting"},sent:{icon:"Check",label:"sent"},delivered:{icon:"CheckCheck",label:"delivered"},read:{icon:"CheckCheck",label:"read"},failed:{icon:"CircleAlert",label:"notSent"},unconfirmed:{icon:"CircleAlert",label:"unconfirmed"}},Lo=t=>t.isOwn?P(d().address):_(t).name;function de(t){let e=W(t)?.kind;return e&&e!=="audio"?i[e]:t.name}function Ht(t){let{retracted:e,unsupported:o,invitesTo:n,file:r}=t,s=t.text.startsWith(pe)?`${Lo(t)} ${t.text.slice(pe.length)}`:t.text;return t.pendingChange==="retraction"?{icon:"Ban",text:i.deleting}:e?{icon:"Ban",text:e.by==="moderator"?i.removedByAdmin:i.deleted}:Tt(t)?{icon:"Ban",text:i.youBlocked}:t.call?Rr(t,t.call):o?{icon:o==="call"?"Phone":"Lock",text:i[o]}:t.acceptsInvitation?{icon:"UserPlus",text:i.invitationAccepted}:n?{icon:"Users",text:i.groupInvitation}:r?{icon:W(r)?.icon??"FileText",text:s||de(r)}:s?{text:s}:{icon:"Info",text:i.unknownContent}}function se({message:t}){$(d().people.blocked),Mo(t);let{icon:e,text:o}=Ht(t);return a`
        ${e&&a`<${N} name=${e} />`}
        <bdi>${o.slice(0,300)}</bdi>
    `}function $e({state:t,detail:e}){let{icon:o,label:n}=To[t];return a`<span class="state ${t}"><${N} name=${o} label=${e??i[n]} /></span>`}function je(t,{address:e,isGroup:o}){return o?t.length>1?i.severalTyping:O(i.nameTyping,{name:Ut(e,t[0])}):i.typing}function qe({address:t,name:e,reaction:o}){let{nickname:n,emojis:r=[]}=o??{},s=n?Ut(t,n):P(t,e);return O(i.reacted,{name:s,emoji:r.join("")})}var _s=jt(()=>U([]));function Po(t){try{return new URL(t.replace(/^aesgcm:/i,"https:")).host}catch{return t}}function Dr(t,e){let o=_s(t),n=Po(e);return{site:n,isAllowed:$(o).includes(n)||Ot(e),allow:()=>o.set([...new Set([...o.get(),n])])}}var Io={mayBeOvertaken:!0,separateCaption:!0};function Br(t){let{retracted:e,unsupported:o,invitesTo:n,file:r,text:s}=t;return!e&&!o&&!n&&!t.acceptsInvitation&&!Tt(t)&&!!(r?r.url:s)}var Us=t=>!Te(t)||!Ot(t.url??"");function Xe(t,e){let o=t.map(({message:n,caption:r=n})=>({...n,text:r.text,encryption:n.encryption??r.encryption}));I(i.forward,n=>a`<${Ws} messages=${o} close=${n} onSent=${e} />`,"tall")}async function Hs(t){try{return await t,!0}catch(e){return["unconfirmed","closed"].includes(Ct(e))||G(`${i.notForwarded} ${Et(e)}`),!1}}function Ws({messages:t,close:e,onSent:o}){let[n]=x([]),[r,s]=x([]),l={suggested:d().conversations.get()?.filter(({address:u})=>!Lt(u)&&u.includes("@")),excluded:d().people.blocked.get(),label:i.chats};async function m(){if(r.length===0)throw new st(i.chooseChat);for(let[u,{address:f}]of r.entries()){let p=t.find(({encryption:v})=>v),h=await Zn(p??t[0],f);if(!h)return;let w={...Io,waitUntilStored:!0,...h},g=d().conversation(f);n.push(...t.map(v=>Hs(g.forward(v,w)))),s(r.slice(u+1))}e(),o?.(),G(i.forwarding),Promise.all(n).then(u=>u.every(Boolean)&&G(i.forwarded))}return a`
        <${tt} action=${i.send} onSubmit=${m}>
            <${fe} selected=${r} onChange=${s} ...${l} />
            ${t.flatMap(et).some(Us)&&a`<small>${i.locationForwarded}</small>`}
        <//>
    `}var ze=U(void 0),Fr=()=>ze.set(void 0);q.subscribe(Fr);it.subscribe(Fr);function Gr({conversation:t,key:e}){import("./bar-52JARZ2D.js").then(o=>q.get().address===t&&ze.set({keys:[e],loaded:o}),()=>G(i.unreachable))}function _r({timeline:t,children:e}){let o=$(ze);return o?a`<${o.loaded.Bar} keys=${o.keys} timeline=${t} />`:e}function Qe(t){let e=$(ze);return e&&a`<${e.loaded.Box} keys=${e.keys} ...${t} />`}var Ks=["👍","❤️","😂","😮","😢","🙏"],Ur=({reactions:t})=>t.filter(({isOwn:e})=>e).map(({emoji:e})=>e);async function Hr(t,e){let o=Ur(t),n=o.includes(e)?o.filter(s=>s!==e):[...o,e],r=n.length>0?await Jn(t):{};r&&await L(d().conversation(t.conversation).setReactions(t,n,r))}function Wr({message:t,close:e}){let o=Ur(t),n=s=>Hr(t,s);function r(s){_e(s,(c,l)=>{l(),n(c)}),e()}return a`
        <div class="quick-reactions" role="group" aria-label=${i.react} onClick=${e}>
            ${Ks.map(s=>a`
                <button role="menuitemcheckbox" aria-checked=${o.includes(s)} onClick=${()=>n(s)}>
                    ${s}
                </button>
            `)}
            <${C} role="menuitem" icon="Plus" label=${i.moreEmoji} onClick=${r} />
        </div>
    `}function Ro({message:t,mayReact:e}){return t.reactions.length===0?null:a`
        <div class="reactions">
            ${t.reactions.map(({emoji:o,senders:n,isOwn:r})=>a`
                <button
                    key=${o}
                    aria-pressed=${r}
                    disabled=${!e}
                    title=${Kr(n,t.conversation)}
                    onClick=${()=>Hr(t,o)}
                >
                    <span>${o}</span>
                    <small>${n.length}</small>
                </button>
            `)}
        </div>
    `}function Kr(t,e){let{isGroup:o}=A(e);return t.map(n=>o?Ut(e,n):P(n)).join(", ")}function Vr(t,e){let o=e.map(({emoji:n,senders:r})=>a`
            <li class="row">
                ${n}
                <bdi>${Kr(r,t)}</bdi>
            </li>
        `);I(i.reactions,()=>a`
            <ul>
                ${o}
            </ul>
        `)}function jr({state:t,readBy:e},o){if(!e||t!=="sent")return{state:t};let n=({address:r,nickname:s})=>e.some(c=>c.address?c.address===r:c.nickname===s);return o.length>0&&o.every(r=>at(r)||n(r))?{state:"read"}:{state:"delivered",detail:O(i.readByCount,{count:e.length})}}function qr({conversation:t,readBy:e=[]}){let o=e.map(({address:n,nickname:r})=>a`
        <li class="row">
            <${rt}
                address=${Z(t)?n:void 0}
                name=${r&&Ut(t,r)}
            />
        </li>
    `);I(i.readers,()=>a`<ul>${o}</ul>`)}function No({isOwn:t,retracted:e,unsupported:o,state:n,file:r,moreFiles:s,text:c}){return t&&!e&&!o&&!s&&n!=="failed"&&(!r||!!(r.url&&c))}function Ye({retracted:t,state:e,ids:o},n){return!t&&e!=="failed"&&!!(n?o.stanza:o.origin??o.id)}function Vs(t){I(i.report,e=>{async function o({reason:n,includesText:r}){await d().people.report(t,n,{includesText:!!r}),e(),G(i.reported)}return a`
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
                <${mr} message=${t} />
            <//>
        `})}var js=({conversation:t,isOwn:e})=>!A(t).left&&!!(e||nt(t).get()?.mayModerate);async function qs(t){for(let e of t)await(e.isOwn?d().conversation(e.conversation).retract(e):d().groups.moderate(e))}function Do(t){let[e]=t,o=e.captionOf?`${i.deleteCaptionHint} ${i.deleteHint}`:i.deleteHint;Y(i.deleteForAll,Xs(o,e),()=>qs(t))}function Je(t,e,o,n){let{conversation:r,isOwn:s,retracted:c}=e;if(c)return;let{isGroup:l}=A(r),{file:m=et(e)[0],hasReactions:u=!0}=n??{},f=o?[e,o]:[e],p=o??e,h=Tt(e)?"":p.text,w=u?f.flatMap(S=>S.reactions):[],g=_(e).address??"",v=!Lt(r),b=[v&&Ye(e,l)&&{icon:"Reply",label:i.reply,run:()=>Ue(e)},Br(e)&&{icon:"Forward",label:i.forward,run:()=>Xe([{message:e,caption:o}])},n?{icon:"Search",label:i.showInChat,run:()=>D(r,{...e})}:{icon:"Check",label:i.select,run:()=>Gr(e)},w.length>0&&{icon:"Smile",label:i.reactions,run:()=>Vr(r,w)},s&&!!e.readBy&&{icon:"CheckCheck",label:i.readers,run:()=>qr(e)},h!==""&&{icon:"Copy",label:i.copy,run:()=>Xt(h)},Kn(m)&&{icon:"Image",label:i.copyPhoto,run:()=>Vn(m)},!!m?.url&&{icon:"Download",label:i.download,run:()=>te(m)},v&&No(p)&&{icon:"Pencil",label:i.edit,run:()=>He(p)},l&&!s&&g!==""&&{icon:"MessageCircle",label:i.writePrivately,run:()=>D(g)},js(e)&&{icon:"Trash2",label:i.delete,isDanger:!0,run:()=>Do(f)},!s&&{icon:"Flag",label:i.report,isDanger:!0,run:()=>Vs(p)}];lt(t,i.messageOptions,b,S=>Ie(r)&&Ye(e,l)&&u&&a`<${Wr} message=${e} close=${S} />`)}function Xs(t,{conversation:e}){return(A(e).isGroup?Se(e):xe([d().address,e]))?`${t} ${i.keptForAdmins}`:t}function Ze(t){let[e,o]=x("");return Dt(()=>{if(!t)return;let n=t.replace(/^aesgcm:/i,"https:").split("#")[0];fetch(n,{method:"HEAD",credentials:"omit"}).then(({status:r})=>[404,410].includes(r)&&o(t),()=>{})},[t]),e===t}var zs=t=>new Promise(e=>{let o=t.subscribe(({isLoading:n})=>n||e(o()))}),to=class{shown=U(void 0);#t;#e;#s;#n;#o;#r=()=>{};constructor(e,o){this.#t=e,this.#e=e.files,this.#s=o,this.#o=(e.chat??e.files)?.subscribe(()=>this.#c()),this.#c()}async move(e){let o=this.#n=Symbol();try{for(;this.#n===o&&this.#m(e)&&(this.#c(),!!await this.#u(e)););let n=this.#n===o&&this.#l(e);n&&(this.#s={key:n.message.key,url:n.file.url})}finally{this.#n===o&&(this.#n=void 0),this.#c()}}close(){this.#n=void 0,this.#o?.(),this.#r()}#i(e){let o=e?.get().messages.flatMap(c=>this.#t.viewableIn(c).map(l=>({message:c,file:l}))),{key:n,url:r}=this.#s,s=o?.findIndex(c=>c.message.key===n&&c.file.url===r);if(!(!e||!o||s===void 0||s<0))return{...e.get(),all:o,index:s}}#a(){return this.#i(this.#e)??this.#i(this.#t.chat)}#l(e){let o=this.#a();return o?.all[o.index+e]}#m(e){return!!(this.#a()?.[e<0?"hasOlder":"hasNewer"]&&!this.#l(e))}async#u(e){if(this.#e&&this.#i(this.#e))return await(e<0?this.#e.loadOlder():this.#e.loadNewer()),!0;let o=this.#e?.get().isLoading?this.#e:this.#f();if(!o)return!1;await zs(o);let{error:n}=o.get();if(n)throw n;return!!this.#i(o)}#f(){let e=this.shown.get();if(!e)return;this.#r();let o=this.#e=this.#t.openFiles(e.message),n=o.subscribe(()=>this.#c());return this.#r=()=>{n(),o.close()},o}#c(){let e=this.#i(this.#t.chat),o=e??this.#i(this.#e),n=r=>!!this.#l(r)||this.#m(r);this.shown.set(o&&{...o.all[o.index],messages:o.messages,hasReactions:!!e,hasPrevious:n(-1),hasNext:n(1),isSeeking:!!this.#n})}};var Qs=4,Ys=50,Js=t=>d().conversation(t.conversation).timeline({around:t,onlyFiles:!0}),Zs=t=>et(t).filter(e=>e.url&&Te(e));function Xr(t,e){En({label:i.photo,look:"dialog viewer",content:o=>a`<${ta} timelines=${t} first=${e} close=${o} />`})}function ta({timelines:t,first:e,close:o}){let n=X(()=>new to({...t,openFiles:Js,viewableIn:Zs},e),[]),r=$(n.shown),[s,c]=x(1),l=F(null),m=S=>L(n.move(S));if(k(()=>()=>n.close(),[]),k(()=>r?c(1):o(),[r?.message.key,r?.file.url]),k(()=>r&&It(r.message.conversation).subscribe(S=>S&&o()),[]),R(window,"keydown",S=>{let E={ArrowLeft:-1,ArrowRight:1}[S.key],T=l.current?.parentElement===[...document.querySelectorAll("dialog")].at(-1);E&&T&&s===1&&!zr(S)&&m(E)}),!r)return null;let{message:u,file:f,hasPrevious:p,hasNext:h}=r,w=Jt(u,r.messages),{text:g}=w??u,v=W(f)?.kind==="photo",y=S=>Je(S,u,w,r),b=(S,E)=>({"aria-disabled":!S,onClick:()=>S&&E()});return a`
        <div ref=${l} class="bar">
            <h2 class="row-text">
                <bdi class="name">${_(u).name}</bdi>
                <span class="detail">${oe(u.time)}, ${Re(u.time)}</span>
            </h2>
            ${r.isSeeking&&a`<${Q} />`}
            <${C} icon="Forward" label=${i.forward} onClick=${()=>Xe([{message:u,caption:w}])} />
            <${C} icon="Download" label=${i.download} onClick=${()=>L(te(f))} />
            <${mt} label=${i.messageOptions} onClick=${y} />
            <${C} icon="X" label=${i.close} autofocus onClick=${o} />
        </div>
        <${oa} key=${f.url} zoom=${s} onZoom=${v?c:void 0} onMove=${m}>
            <${ea} ...${r} isRequested=${f.url===e.url} />
        <//>
        ${g&&a`<p class="viewer-caption" dir="auto">${g.slice(0,300)}</p>`}
        <div class="bar viewer-tools">
            <${C} icon="ChevronLeft" label=${i.previousPhoto} ...${b(p,()=>m(-1))} />
            <${C} icon="ZoomOut" label=${i.zoomOut} ...${b(s>1,()=>c(s/2))} />
            <${C} icon="ZoomIn" label=${i.zoomIn} ...${b(v&&s<Qs,()=>c(s*2))} />
            <${C} icon="ChevronRight" label=${i.nextPhoto} ...${b(h,()=>m(1))} />
        </div>
    `}var zr=({target:t})=>t instanceof HTMLVideoElement;function ea({message:t,file:e,isRequested:o}){let{url:n=""}=e,r=W(e)?.kind==="video",{site:s,isAllowed:c,allow:l}=Dr(t.conversation,n),[m,u]=x(o||!(r&&_t(n))),[f,p]=x(!1),h=()=>p(!0),w=m&&(c||o),g=Yt(w?n:void 0,h),v=Ze(f?n:void 0);if(f)return a`<${j} icon="CircleAlert" text=${v?i.fileGone:i.cannotShow} />`;if(!w){let y=()=>{l(),u(!0)};return a`
            <${j} icon=${r?"Video":"Image"} text=${e.name}>
                <button class="button" onClick=${y}>${c?i.play:O(i.loadFrom,{site:s})}</button>
            <//>
        `}return g?r?a`<video src=${g} aria-label=${i.video} controls playsinline preload="metadata" onError=${h} />`:a`<img src=${g} alt=${e.name} draggable=${!1} onError=${h} />`:a`<${Q} />`}function oa({zoom:t,onZoom:e,onMove:o,children:n}){let r=F(null),s=F(0),c=r.current,l=c&&{x:(c.scrollLeft+c.clientWidth/2)/c.scrollWidth,y:(c.scrollTop+c.clientHeight/2)/c.scrollHeight};k(()=>{let f=r.current;!f||!l||f.scrollTo(l.x*f.scrollWidth-f.clientWidth/2,l.y*f.scrollHeight-f.clientHeight/2)},[t]);function m({pointerType:f,buttons:p,movementX:h,movementY:w}){f==="mouse"&&p===1&&r.current?.scrollBy(-h,-w)}function u(f){let{clientX:p,isPrimary:h}=f;if(zr(f))return;let w=s.current-p,g=(window.visualViewport?.scale??1)>1.01;h&&t===1&&!g&&Math.abs(w)>Ys&&o(Math.sign(w))}return a`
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
    `}function Qr({message:t}){let{key:e,run:o,renamedTo:n}=t;if(o)return a`<${na} message=${t} run=${o} />`;let r=n===void 0?a`<${Yr} message=${t} />`:O(i.groupRenamed,{name:n});return a`<p class="day event" data-key=${e}>${r}</p>`}function na({message:t,run:e}){let[o,n]=Ve(t),r=e.every(({event:s})=>s?.type==="joined");return a`
        <div class="day event" data-key=${t.key}>
            <button aria-expanded=${o} onClick=${()=>n(!o)}>
                ${O(r?i.membersJoined:i.memberChanges,{count:e.length})}
                <${N} name="ChevronDown" />
            </button>
            ${o&&e.map(s=>a`<p key=${s.key}><${Yr} message=${s} /></p>`)}
        </div>
    `}function Yr({message:{conversation:t,event:e}}){let{type:o="joined",address:n=""}=e??{},r=K(t).get().find(m=>m.address===n),{value:s}=z(async()=>n?d().people.names([n]):void 0,[n]),c=Z(t)?P(n,s?.get(n)??(r&&ot(r))):n,l={joined:i.memberJoined,left:i.memberLeft,removed:i.memberRemoved}[o];return O(l,{name:c||i.somebody})}var ra={invalid:"noSuchGroup","item-not-found":"noSuchGroup",conflict:"nameTaken","not-authorized":"needsPassword"},he=()=>I(i.newGroup,()=>a`<${ia} />`,"tall"),Jr=()=>I(i.joinGroup,()=>a`<${ti} />`);function eo(t){let{isGroup:e,left:o}=A(t);e&&!o?D(t):I(i.joinGroup,()=>a`<${ti} group=${t} />`)}function Zr(t){I(i.addMembers,e=>a`<${sa} group=${t} close=${e} />`,"tall")}function ia(){let[t,e]=x([]);async function o({name:n}){let r=t.map(({address:s})=>s);await me(await d().groups.create({name:n.trim(),members:r}))}return a`
        <${tt} action=${i.createGroup} onSubmit=${o}>
            <${le} label=${i.groupName} />
            <${fe} offersTeams selected=${t} onChange=${e} />
        <//>
    `}function ti({group:t}){let[e,o]=x(!1);async function n({address:r,nickname:s,password:c}){try{await d().groups.join(vt(r),{nickname:s.trim(),password:c})}catch(l){throw Ct(l)==="not-authorized"&&o(!0),l}await me(vt(r))}return a`
        <${tt} action=${i.join} errors=${ra} onSubmit=${n}>
            <${At}
                label=${i.groupAddress}
                name="address"
                defaultValue=${t}
                inputmode="email"
                autocapitalize="none"
                autocomplete="off"
                autofocus
            />
            <${le} label=${i.nameInGroup} name="nickname" defaultValue=${P(d().address)} />
            ${e&&a`<${At} label=${i.password} name="password" type="password" autocomplete="off" />`}
        <//>
    `}function sa({group:t,close:e}){let[o,n]=x([]),r=$(K(t)).map(({address:m})=>m),s=$(Gt(t)).messages.flatMap(({event:m})=>m?.address??[]),c=Z(t)?[...new Set(s)].map(m=>({address:m})):[];async function l(){await Promise.all(o.map(({address:m})=>d().groups.invite(t,m))),await dt(t),e(),o.length>0&&G(i.invited)}return a`
        <${tt} action=${i.add} onSubmit=${l}>
            <${fe} offersTeams selected=${o} onChange=${n} suggested=${c} excluded=${r} />
        <//>
    `}var oo=U({});function ei(t,e){if(W(e)?.kind!=="photo")return;oo.set({...oo.get(),[t]:e});let o=d().unsent.subscribe(n=>{n.length>0||(oo.set({}),o())})}var oi=t=>$(oo)[t];function ni({photo:t,children:e}){return a`
        <div class="frame" style=${Zt(t)}>
            <img src=${Vt(t.blob)} alt=${t.name} />
            ${e}
        </div>
    `}var Bo=[1,1.5,2],ro=U(1),gt=U(void 0),Rt={current:null};function ri(t){let e=Rt.current;return e&&gt.get()?.track.url!==t.url&&(e.src=t.url,gt.set({track:t,paused:!0,seconds:0})),e}function Fo(t){let e=ri(t);e?.paused?e.play().catch(console.warn):e?.pause()}function ii(t,e){let o=ri(t);o&&(o.currentTime=e),no()}function Wt(){gt.set(void 0),Rt.current?.removeAttribute("src"),Rt.current?.load()}function no(){let[t,e]=[Rt.current,gt.get()?.track];t&&e&&gt.set({track:e,paused:t.paused,seconds:t.currentTime})}function si(){let t=$(gt)?.track.origin,e=$(ro);return Yt(t?.file.url),k(()=>Wt,[]),k(()=>{Rt.current&&(Rt.current.playbackRate=Rt.current.defaultPlaybackRate=e)},[e]),k(()=>t?.timeline.subscribe(({messages:n})=>{n.find(({key:r})=>r===t.message.key)?.retracted&&Wt()}),[t]),a`<audio ref=${Rt} class="player" ...${{onPlay:no,onPause:no,onTimeUpdate:no,onEnded:Wt,onError:Wt}}></audio>`}function io(){let{track:t,paused:e,seconds:o=0}=$(gt)??{},{address:n}=$(q);if(!t?.origin||t.origin.message.conversation===n)return null;let{message:r,file:s}=t.origin;return a`
        <div class="playback" role="group" aria-label=${i.nowPlaying}>
            <${C} icon=${e?"Play":"Pause"} label=${e?i.play:i.pause} onClick=${()=>Fo(t)} />
            <button class="row-text" onClick=${()=>D(r.conversation)}>
                <bdi class="name">${_(r).name}</bdi>
                <span class="detail">${de(s)} · ${Pt(o)}</span>
            </button>
            <${C} icon="X" label=${i.stopPlaying} onClick=${Wt} />
        </div>
    `}function so({onError:t,...e}){let[o,n]=x(0),r=$(gt),{paused:s=!0,seconds:c=0}=r?.track.url===e.url?r:{},l=$(ro),m=`${l.toLocaleString(Bt)}×`,u=()=>ro.set(Bo[Bo.indexOf(l)+1]??1);k(()=>()=>{!e.origin&&gt.get()?.track.url===e.url&&Wt()},[e.url]);let f=({target:h})=>n(Number.isFinite(h.duration)?h.duration:0),p=({target:h})=>ii(e,h.valueAsNumber);return a`
        <div class="voice" role="group" aria-label=${i.voice}>
            <audio src=${e.url} preload="metadata" onDurationChange=${f} onError=${t}></audio>
            <${C}
                icon=${s?"Play":"Pause"}
                label=${s?i.play:i.pause}
                look="primary"
                onClick=${()=>Fo(e)}
            />
            <input type="range" aria-label=${i.position} max=${Math.max(o,c)} step="any" value=${c} onInput=${p} />
            <small>${Pt(c||o)}</small>
            <button class="chip" aria-label="${i.speed} ${m}" title=${i.speed} onClick=${u}>
                ${m}
            </button>
        </div>
    `}var aa=U(void 0);function ai({file:t,message:e,timeline:o}){let n=oi(e.key),{name:r,url:s,progress:c=0}=t,l=$(_t(s)?Fn(s??""):aa),m=t.size??l?.total,[u,f]=x(""),[p,h]=x(!1),{state:w}=$(d().status);k(()=>h(!1),[w,s]);let g=Ze(p?s:void 0),v=W(t),y=Zt(t),b=()=>h(!0),S=u===s||Ot(s??"")&&!(_t(s)&&v?.kind==="video"),E=Yt(v&&S&&!p?s:void 0,b),T=H("file",{frame:y}),V=pt=>a`
        <${N} name=${v?.icon??"FileText"} />
        <span class="row-text">
            <bdi class="name">${de(t)}</bdi>
            <small>${pt}${m&&s?` · ${Oe(m)}`:""}</small>
        </span>
    `;if(!s){let pt=e.state!=="failed"&&a`<progress aria-label=${i.uploading} value=${c}></progress>`;return n?a`<${ni} photo=${n}>${pt}<//>`:a`<div class=${T}>${V(pt||r)}</div>`}if(g)return a`<div class=${T} style=${y}>${V(i.fileGone)}</div>`;let B=Ot(s)?i.download:O(i.loadFrom,{site:Po(s)}),[ft,yt]=_t(s)?["button",{onClick:()=>L(te(t))}]:["a",{href:s,download:r,target:"_blank",rel:"noopener noreferrer"}],$t=_t(s)&&!Ot(s)?i.siteRefuses:i.cannotShow,ye=l?.total&&a`<progress aria-label=${i.loading} max="100" value=${l.percent}></progress>`,bo=()=>a`
        <${ft} class=${T} style=${y} ...${yt}>${V(ye||(p?$t:B))}<//>
    `;if(!v||p)return bo();if(!S)return a`<button class="file" onClick=${()=>f(s)}>${V(B)}</button>`;if(!E)return a`<div class=${T} style=${y}>${V(ye||i.loading)}</div>`;if(!y)return a`${v.kind==="audio"&&bo()}<${so} url=${E} origin=${{message:e,file:t,timeline:o}} onError=${b} />`;if(v.kind==="video"){let pt=({target:Bs})=>Bs.videoWidth===0&&b();return a`
            <video
                class="frame"
                style=${y}
                src=${E}
                aria-label=${i.video}
                controls
                playsinline
                preload="metadata"
                onLoadedData=${pt}
                onError=${b}
            />
        `}return a`
        <button class="frame" style=${y} onClick=${()=>Xr({chat:o},{key:e.key,url:s})}>
            <img loading="lazy" decoding="async" src=${E} alt=${i.photo} onError=${b} />
        </button>
    `}function ao({message:t,caption:e,reply:o,title:n}){let r=o?.replyTo;$(d().people.blocked);let s=t&&et(t).find(Le),c=t&&{...t,text:e||t.text},l=r?.isRetracted?i.deleted:r?.text||"…";return a`
        <span class="row-text">
            <bdi class="name">${n||(t?_(t).name:o&&jn(o)||i.earlierMessage)}</bdi>
            <span class="detail">${c?a`<${se} message=${c} />`:l}</span>
        </span>
        ${s&&a`<${Gn} loading="lazy" link=${s.url} alt="" />`}
    `}var ca=/[\u2e80-\ud7a3]/g;function li(t){return t.split(`
`).map(n=>n.replace(ca,"  ").length).reduce((n,r)=>n+(Math.ceil(r/80)||1),0)>15}var ci=({time:t})=>new Date(t).toDateString();function mi(t){let e=[];for(let o=0,n=1;o<t.length;o=n++){let r=t[o];for(;r.event&&t[n]?.event&&ci(t[n])===ci(r);)n++;let s=t.slice(o,n);e.push(...s.length<3?s:[{...t[n-1],run:s}])}return e}var la={"*":"strong",_:"i","~":"s","`":"code"},ma=5,Go=t=>/\s/.test(t),ui=t=>({tag:"span",parts:[{range:[t,t+1]}]});function ua(t,e,o){for(let n=e+2;n<o;n++)if(t[n]===t[e]&&!Go(t[n-1]))return n;return-1}function fi(t,[e,o]){let n=[],r=new Set,s=e;for(let c=e;c<o;c++){let[l,m]=[t[c],t[c+1]??" "],u=la[l];if(!u||r.has(l)||Go(m)||m===l||c>e&&!Go(t[c-1]))continue;let f=ua(t,c,o);if(f<0){r.add(l);continue}let p=[c+1,f],h=u==="code"?[{range:p,isLiteral:!0}]:fi(t,p);n.push({range:[s,c]},{tag:u,parts:[ui(c),...h,ui(f)]}),s=f+1,c=f}return[...n,{range:[s,o]}]}function pi(t,e,o=0){let n=[],r=l=>t.slice(...e[l]),s=l=>o<ma&&r(l).startsWith(">"),c=!1;for(let l=0,m=0;l<e.length;l=++m){let u=/^```[^`]*$/.test(r(l))&&l+1<e.length;if(u){do m++;while(m<e.length&&r(m)!=="```");let[f,p]=e[l],w=(p-f>3?[[f+3,p],...e.slice(l+1,m)]:e.slice(l+1,m)).flatMap(g=>[{range:g,isLiteral:!0},`
`]);n.push({tag:"pre",parts:w})}else if(s(l)){for(;m+1<e.length&&s(m+1);)m++;let f=e.slice(l,m+1).map(([p,h])=>[p+(t[p+1]===" "?2:1),h]);n.push({tag:"blockquote",parts:pi(t,f,o+1)})}else{c&&n.push(`
`);for(let f of fi(t,e[l]))n.push(f)}c=!u&&!s(l)}return n}function di(t,e=0){let o=[];for(let n of t.slice(e).split(`
`))o.push([e,e+n.length]),e+=n.length+1;return pi(t,o)}var fa=new RegExp("^(?:(?:\\p{RI}{2}|\\p{Extended_Pictographic}(?:\\uFE0F|\\p{Emoji_Modifier}|\\u200D\\p{Extended_Pictographic})*) ?){1,3}$","u"),pa=/[\u0590-\u08FF\uFB1D-\uFDFF\uFE70-\uFEFC]/;function da({url:t,isPlace:e},o){if(!t.startsWith("xmpp:"))return a`<a href=${t} target="_blank" rel="noopener noreferrer">${e?`📍 ${i.place}`:o}</a>`;let n=vt(t);if(!qt(n))return o;function r(s){s.preventDefault(),t.includes("?join")?eo(n):D(n)}return a`<a href=${t} onClick=${r}>${o}</a>`}function $i(t){let e=[],o=0;for(let n of gn(t))e.push(t.slice(o,n.start),da(n,t.slice(n.start,n.end))),o=n.end;return[...e,t.slice(o)]}function hi({text:t,mentions:e},[o,n]){let r=[];for(let s of e){if(s.start<o||s.end>n)continue;let c=t.slice(s.start,s.end);r.push($i(t.slice(o,s.start)),a`<b class="mention">${c}</b>`),o=s.end}return[...r,...$i(t.slice(o,n))]}function gi(t,e){return e.flatMap(o=>o===`
`?o:"tag"in o?a`<${o.tag}>${gi(t,o.parts)}<//>`:o.isLiteral?t.text.slice(...o.range):hi(t,o.range))}function wi({message:t}){let{text:e,isUnstyled:o}=t,[n,r]=Ve(t),s=!n&&li(e),c=e.startsWith(pe)?pe.length:0,l=o?hi(t,[c,e.length]):gi(t,di(e,c)),m=H("text",{"large-emoji":fa.test(e),"two-way":pa.test(e),me:c,folded:s});function u({currentTarget:p}){let h=p.closest("article")?.querySelector("[aria-haspopup]");h instanceof HTMLElement&&h.focus({preventScroll:!0}),r(!0)}return a`
        <div class=${m} dir="auto" onFocusIn=${({target:p})=>s&&p.matches(":focus-visible")&&r(!0)}>${c>0&&a`<b>${Lo(t)} </b>`}${l}</div>
        ${s&&a`<button class="link" onClick=${u}>${i.readMore}</button>`}
    `}function bi(t){let{message:e,caption:o,original:n,originalCaption:r,isFirst:s,isTabStop:c,isExplainedBelow:l}=t,{timeline:m,isGroup:u,mayWrite:f,mayReact:p,members:h,onShowOriginal:w}=t,{key:g,isOwn:v,replyTo:y,retracted:b,error:S}=e,{name:E,address:T}=_(e),V=u&&s&&!v,[B]=et(e),ft=!!(e.pendingChange??o?.pendingChange),yt=pt=>Je(pt,e,o),$t=()=>Ue(e);function ye(pt){Ft()&&!pt.target.closest("a, button, input, video")&&yt(pt)}return X(()=>a`
        <article
            class=${H("message",{own:v,first:s})}
            style=${B&&Zt(B)}
            data-key=${g}
            data-caption=${o?.key}
        >
            <${Qe} messages=${[e]} timeline=${m} />
            ${V&&a`<${ct} address=${T} name=${E} size="small" />`}
            <div class="message-body">
                <div class=${H("bubble",{"has-file":B})} onClick=${ye} ...${Ee(yt)}>
                    <bdi class=${V?"author":"unseen"} style=${Fe(T??E)}>${E}</bdi>
                    <${or} message=${e} />
                    ${e.isForwarded&&a`<${ha} state=${e.state} />`}
                    ${y&&a`
                        <button class="quote" onClick=${()=>w(e)}>
                            <${ao} message=${n} caption=${r} reply=${e} />
                        </button>
                    `}
                    <${$a} ...${{message:e,caption:o,timeline:m,isExplainedBelow:l}} />
                    <${ga} message=${o??e} members=${h} isPending=${ft} />
                </div>
                <${ir} parts=${[e,o]} />
                <${Ro} message=${e} mayReact=${p} />
                ${o&&a`<${Ro} message=${o} mayReact=${p} />`}
                ${S&&a`<${wa} message=${e} />`}
            </div>
            ${!b&&a`
                <div class="message-tools">
                    ${f&&Ye(e,u)&&a`<${C} icon="Reply" label=${i.reply} tabindex="-1" onClick=${$t} />`}
                    <${mt}
                        icon="Ellipsis"
                        label=${i.messageOptions}
                        tabindex=${c?0:-1}
                        onClick=${yt}
                    />
                </div>
            `}
        </article>
    `,[e,o,n,r,B,u,s,c,l,f,p,h,E,kt(e.time)])}function $a({message:t,caption:e,timeline:o,isExplainedBelow:n}){let{retracted:r,unsupported:s,invitesTo:c,file:l,text:m}=t;if($(d().people.blocked),t.call)return a`<${Nr} message=${t} call=${t.call} />`;let u=c&&a`<p><button class="link" onClick=${()=>eo(c)}>${i.openGroup}</button></p>`;if(r||s||t.acceptsInvitation||Tt(t)||!(l||m)){let f=s==="call"?i.callHint:r?.reason;return a`
            <span class="notice">
                <${se} message=${t} />
                ${f&&a`<small>${f}</small>`}
                ${s==="encrypted"&&!n&&a`<${er} message=${t} />`}
            </span>
            ${u}
        `}return a`
        ${et(t).map(f=>a`<${ai} file=${f} message=${t} timeline=${o} />`)}
        ${[t,e].map(f=>f?.text&&a`<${wi} message=${f} />`)}
        ${u}
    `}function ha({state:t}){if(t==="failed"||t==="unconfirmed")return null;let e=t==="queued"?i.forwarding:i.forwarded;return a`<small class="forwarded"><${N} name="Forward" />${e}</small>`}function ga({message:t,members:e,isPending:o}){let{isEdited:n,isOwn:r,retracted:s,time:c}=t,l=o?{state:"queued"}:r&&!s&&jr(t,e);return a`
        <span class="stamp">
            ${n&&!s&&a`<span>${i.edited}</span>`}
            <${rr} message=${t} />
            <time>${Re(c)}</time>
            ${l&&a`<${$e} ...${l} />`}
        </span>
    `}function wa({message:t}){let e=d().conversation(t.conversation),o={failed:i.notSent,unconfirmed:i.unconfirmed},n=async()=>await Yn(t)&&e.retry(t);return a`
        <div class="failure" role="alert">
            <p>
                <b>${o[t.state]??i.changeFailed}</b>
                <br />
                ${Et(t.error)}
            </p>
            ${!t.error?.isFileGone&&a`<button class="link" onClick=${()=>L(n())}>${i.retry}</button>`}
            <button class="link" onClick=${()=>L(e.discard(t))}>${i.discard}</button>
        </div>
    `}var ba=3e5,ya=1e3,va=100,ka=1.9,xa=1.2;function _o(t,{isOwn:e,nickname:o,sender:n,time:r}){return!t||Ae(t)||kt(t.time)!==kt(r)?!1:t.isOwn===e&&(e||t.nickname===o&&t.sender===n)&&r-t.time<ba}function yi(t){if(!t?.file||t.text||t.replyTo||t.error||t.isForwarded||!t.encryption&&ne(t.conversation))return!1;let{file:e}=t;return et(t).length===1&&(e.url?Le(e):W(e)?.kind==="photo")}function vi(t,e,o){let[n,r]=[t[e-1],t[e]];return yi(r)&&yi(n)&&_o(n,r)&&r.key!==o}function Sa(t){let e=[],o=1/0;for(let n of t)o>=ka&&(e.push([]),o=0),e[e.length-1].push(n),o+=Wn(n.file);return o<xa?[...e.slice(0,-2),e.slice(-2).flat()]:e}function ki(t,e){if(!e||e.error&&!t.error||!t.retracted&&!!e.encryption!=!!t.encryption)return;let o=t.retracted&&e.retracted?.by===t.retracted.by&&e.time-t.time<ya;return e.captionOf===t.key||o&&_o(t,e)?e:void 0}function jp(t,e){let o=new Map;for(let[n,r]of t.entries()){let s=ki(r,t[n+1]);s&&!vi(t,n,e)&&o.set(r.key,s)}return o}function xi(t,{start:e,end:o},n,r){let s=f=>vi(t,f,n),c=e;for(;c>e-va&&s(c);)c--;let l=t.slice(c,o).filter(f=>!f.retracted&&!Ae(f)).at(-1);function m(f,p,h,w){let g=f.replyTo?.key&&t.find(({key:v})=>v===f.replyTo?.key);return a`
            <${bi}
                key=${f.key}
                originalCaption=${g&&Jt(g,t)?.text}
                isExplainedBelow=${tr(f,w)}
                isTabStop=${(h??f)===l}
                ...${{message:f,caption:h,original:g,isFirst:p,...r}}
            />
        `}let u=[];for(let f=c,p=c+1;f<o;f=p++){let[h,w]=[t[f-1],t[f]],{key:g,time:v,isOwn:y}=w;for(;p<o&&s(p);)p++;let b=t.slice(f,p),S=b.length===1?ki(w,t[p]):void 0;S&&p++,(!h||kt(h.time)!==kt(v))&&u.push(a`<h3 key="day ${g}" class="day">${oe(v)}</h3>`);let E=g===n||S?.key===n;E&&u.push(a`<h3 key="unread" class="unread-line">${i.unreadMessages}</h3>`);let T=E||!_o(h,w);Ae(w)?u.push(a`<${Qr} key=${g} message=${w} />`):b.length===1?u.push(m(w,T,S,t[p])):u.push(a`
                <div key="album ${g}" class=${H("album",{own:y,first:T})}>
                    <${Qe} messages=${b} timeline=${r.timeline} />
                    ${r.isGroup&&T&&!y&&a`<${Oa} message=${w} />`}
                    ${Sa(b).map(V=>a`<div class="album-row">${V.map(B=>m(B,!1))}</div>`)}
                </div>
            `)}return u}function Oa({message:t}){let{name:e,address:o}=_(t);return a`
        <${ct} address=${o} name=${e} size="small" />
        <bdi class="author" style=${Fe(o??e)} aria-hidden="true">${e}</bdi>
    `}var Ca=/\.(7z|rar|tar\.\w+|tgz)$/i,Ea=/PK\x01\x02[^]{42}[^\0]{1,1000}?\.(dng|hei[cf]|jpe?g|mov|mp4)/i,Uo=4e6,Aa=100;async function Si(t){for(let e=0;e<t.size;e+=Uo){let o=await ve(t,e,e+Uo+Aa);if(hn(o))return!0}return!1}async function Oi(t){return Ca.test(t.name)?!0:await ve(t,0,2)==="PK"&&Ea.test(await ve(t,-Uo))}var Ho=/\.(avif|bmp|gif|hei[cf]|jfif|jpe?g|png|webp)$/i,Ma=/Exif|eXIf|EXIF|exif|adobe\.xmp|Raw profile|Photoshop 3\.0/,Ta=/^.PNG[^]*acTL|^RIFF[^]*ANIM/,Ci=3e6,La=1e6,Wo=t=>Ho.test(t.name)||t.type==="image/jpeg",Ko=async t=>Ma.test(await t.text());async function co(t){let e=dn(new Uint8Array(await t.arrayBuffer()));if(!e)throw new Error("The format is unknown.");return new Blob([e],{type:t.type})}function Pa(t){let{data:e}=t.getImageData(0,0,t.canvas.width,t.canvas.height);for(let o=3;o<e.length;o+=4)if(e[o]<255)return!0;return!1}async function Ia(t,e){let o=Math.min(1,Math.sqrt(Ci/(t.width*t.height))),[n,r]=[t.width,t.height].map(u=>Math.max(1,Math.round(u*o))),s=Un(n,r);s.drawImage(t,0,0,n,r);let c=e.type!=="image/jpeg"&&Pa(s),l=await Hn(s,c?"image/png":"image/jpeg");return{name:l.type===e.type&&Ho.test(e.name)?e.name:e.name.replace(Ho,"")+(c?".png":".jpg"),blob:l,width:n,height:r}}async function Ei(t){let e=await _n(t),o={name:t.name,blob:t,width:e.width,height:e.height},n=await t.slice(0,256).text(),r=Ta.test(n),s=e.width*e.height<=Ci&&t.size<=La,c=/\.(gif|jpe?g|png|webp)$/i.test(t.name);if(n.startsWith("GIF8"))return o;if(r&&n.startsWith("RIFF"))return{...o,blob:await co(t)};if((r||s)&&c&&!await Ko(t))return o;try{return{...await Ia(e,t),original:o}}catch{return{...o,blob:await co(t),original:o}}}var Ra=3e3,xt=jt(()=>U({files:[],preparations:0,wantsOriginals:!1,refusals:[]}));function wt(t,e){let o=xt(t);o.set({...o.get(),...e(o.get())})}var ge=(t,e)=>wt(t,({files:o})=>({files:[...o,e]}));function Ai(t){let{files:e,wantsOriginals:o}=xt(t).get();return wt(t,()=>({files:[],wantsOriginals:!1,refusals:[]})),e.map(n=>o&&n.original?{...n.original,warning:"locationKept"}:n)}async function Na(t){let e=Object.assign(document.createElement("video"),{preload:"metadata",src:URL.createObjectURL(t)});return await new Promise(o=>{e.onloadedmetadata=e.onerror=o,setTimeout(o,Ra)}),URL.revokeObjectURL(e.src),{width:e.videoWidth,height:e.videoHeight}}async function Da(t){try{return await Ei(t)}catch{let e={name:t.name,blob:t};return await Ko(t)?co(t).then(o=>({...e,blob:o,original:e}),()=>({...e,warning:"locationKept"})):e}}async function Ba(t){let e=W(t)?.kind==="video"&&await Na(t),o={name:t.name,blob:t,...e};if(await Oi(t))return{...o,warning:"locationInside"};try{let n=await $n(t);return n===t?o:{...o,blob:n,original:o}}catch{return{...o,warning:"locationKept"}}}async function Fa(t){let e=d().maxFileBytes()??1/0;function o({size:r}){if(r>0&&r<=e)return;let s=r>0?i.fileTooLarge:i.fileEmpty;throw new st(O(s,{name:t.name,size:Oe(e)}))}Wo(t)||o(t);let n=await(Wo(t)?Da(t):Ba(t));return o(n.blob),!n.warning&&await Si(n.blob)&&(n.warning="locationKept"),n}async function lo(t,e,o=[]){let n=r=>wt(t,({refusals:s})=>({refusals:[...s,r]}));wt(t,({preparations:r})=>({preparations:r+1,refusals:[]}));for(let r of e){let{name:s}=r;try{o.includes(s)?n(O(i.isFolder,{name:s})):ge(t,await Fa(r))}catch(c){let l=c instanceof st;n(l?c.message:O(i.fileUnreadable,{name:s}))}}wt(t,({preparations:r})=>({preparations:r-1}))}var Vo=U(!1);function Mi(){let t=()=>Vo.set(!1);Vo.set(!0),d().reconnect(),d().ping().then(t,t)}function jo(){let{state:t}=$(d().status);return $(Vo)||t==="offline"}function mo(){let t=jo();return a`
        <div class="connection" role="status">
            ${t&&a`
                <div class="note warning">
                    <${N} name="WifiOff" />
                    <p>${i.offline}</p>
                    <button class="link" onClick=${d().reconnect}>${i.reconnect}</button>
                </div>
            `}
        </div>
    `}var we=new URLSearchParams(location.hash.slice(1));function Ti(){navigator.serviceWorker?.register("share-worker.js",{scope:"share"}).catch(console.warn)}function gd(){matchMedia("(display-mode: standalone)").matches||we.has("share")?Ti():addEventListener("appinstalled",Ti)}async function Li(){let t=we.get("invitation"),e=we.get("group")??"",o=we.has("share");we=new URLSearchParams;let n=o||await globalThis.caches?.has("share").catch(()=>!1);try{t?(await import("./received-invitation-YD74NM4F.js")).showReceivedInvitation({uri:t,group:e}):n&&await(await import("./received-share-LWM22O6F.js")).showReceivedShare()}catch{G(i.unreachable)}}function Pi(t){return new Promise((e,o)=>{let n=()=>o(new st(""));I(i.captcha,r=>a`<${Ga} picture=${t} onAnswer=${e} onGone=${n} close=${r} />`)})}function Ga({picture:t,onAnswer:e,onGone:o,close:n}){let r=Vt(t);k(()=>o,[]);async function s({answer:c}){e(c.trim()),n()}return a`
        <${tt} action=${i.createAccount} onCancel=${n} onSubmit=${s}>
            <img src=${r} alt=${i.captcha} />
            <${At} label=${i.captchaAnswer} name="answer" autocomplete="off" autocapitalize="none" autofocus />
        <//>
    `}var _a={invalid:"wrongLogin","not-authorized":"wrongLogin","host-unknown":"wrongLogin","account-disabled":"accountDisabled","temporary-auth-failure":"loginLater","policy-violation":"loginLater"},Ua={conflict:"nameTaken",invalid:"badUsername","jid-malformed":"badUsername","not-acceptable":"weakPassword"};async function Ha(t,e){let o=!1,n=r=>(o=!0,Pi(r));try{await wn({url:xn,address:t,password:e,solveCaptcha:n})}catch(r){throw o&&Ct(r)==="not-acceptable"?new st(i.captchaRefused):r}}function Ii(){let[t,e]=x(!1),o=$(wr),n=X(kr,[]),{domain:r,registration:s,sign_in:c}=kn;async function l({name:m,username:u,password:f}){let p=u.includes("@")?u.trim():`${t?u.trim():ke(u)}@${r}`;t&&await Ha(p,f),await xr(p,f),m?.trim()&&await L(d().people.setProfile({name:m.trim()}))}return a`
        <main class="login">
            <div class="login-card">
                <img src="icon.svg" alt="" width="64" height="64" />
                <h1>${r??i.title}</h1>
                ${(o||n)&&a`<p class="note" role="status">${i.loginEnded}</p>`}
                ${c&&a`<a class="button primary" href=${c}>${i.signIn}</a>`}
                <${tt}
                    key=${t}
                    action=${t?i.createAccount:i.logIn}
                    errors=${t?Ua:_a}
                    onSubmit=${l}
                >
                    ${t&&a`<${le} label=${i.yourName} autocomplete="name" required=${!1} />`}
                    <${At}
                        label=${i.username}
                        name="username"
                        autocomplete="username"
                        autocapitalize="none"
                        defaultValue=${o}
                    />
                    <${Wa} isNew=${t} />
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
    `}function Wa({isNew:t}){let[e,o]=x(!1);return a`
        <div class="password">
            <${At}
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
    `}function Ka(){let t=({target:e})=>vr(e.checked);return a`
        <div class="trust">
            <input id="trust" type="checkbox" aria-describedby="trust-hint" defaultChecked=${yr()} onChange=${t} />
            <label for="trust">${i.trusted}</label>
            <small id="trust-hint">${i.trustedHint}</small>
        </div>
    `}var Va="textarea, select, input:not([type=checkbox], [type=radio], [type=range])",ja="video, .voice *";function qa({key:t,ctrlKey:e,altKey:o,metaKey:n},r){return n||e&&!o?t==="v":t===" "?!r:[...t].length===1||["Backspace","Dead","Process"].includes(t)}function Ri(t){let e=F(!0);R(window,"pointerdown",()=>e.current=!1),R(window,"keydown",o=>{if(!(o instanceof KeyboardEvent)||!(o.target instanceof Element)||((o.key==="Tab"||o.key.startsWith("Arrow"))&&(e.current=!0),o.target.matches(Va)||document.querySelector("dialog[open]")))return;let n=e.current||o.target.matches(ja);!o.defaultPrevented&&qa(o,n)&&t.current?.focus()})}function Ni({key:t,currentTarget:e,target:o}){if(t!=="Tab")return;let n=c=>c?.closest("[data-key]"),r=n(o)??n(e.querySelector('[data-key] [tabindex="0"]')),s=[...e.querySelectorAll("[data-key]")].filter(c=>c!==r);for(let c of s)c.setAttribute("inert","");setTimeout(()=>s.forEach(c=>c.removeAttribute("inert")))}function Di(t){return k(()=>()=>t.setTyping(!1),[]),{text:$(t.draft),chosen:$(t.draftMentions),setText(e,o){t.setDraft(e,{mentions:o}).catch(console.warn),t.setTyping(e!=="")}}}var Xa=2;function Bi({address:t}){let[e,o]=x(!1);function n(r,s){if(o(!1),!s?.files.length)return;r.preventDefault();let l=[...s.items].map(m=>m.webkitGetAsEntry()).flatMap(m=>m?.isDirectory?m.name:[]);lo(t,[...s.files],l)}return R(window,"paste",r=>{let{clipboardData:s}=r;s?.getData("text/html")&&s.getData("text/plain")||n(r,s)}),R(window,"drop",r=>n(r,r.dataTransfer)),R(window,"dragleave",r=>r.relatedTarget||o(!1)),R(window,"dragover",r=>{r.dataTransfer?.types.includes("Files")&&(r.preventDefault(),o(!0))}),e&&a`<div class="drop-target"><${j} icon="Paperclip" text=${i.dropHere} /></div>`}function za({file:t}){let e=Vt(t.blob),o=W(t);return o?.kind==="photo"?a`<img src=${e} alt=${t.name} />`:o?.kind==="voice"?a`<${so} url=${e} />`:a`
        <${N} name=${o?.icon??"FileText"} />
        <small class="name">${t.name}</small>
    `}function Qa({files:t}){let e=t.flatMap(({name:r,warning:s})=>s?O(i[s],{name:r}):[]),o=e.length,n=o>Xa?O(i.locationsKept,{count:o}):e.join(" ");return n&&a`<div class="note warning" role="alert"><p>${n}</p></div>`}function Fi({address:t}){let{files:e,preparations:o,wantsOriginals:n,refusals:r}=$(xt(t)),s=c=>wt(t,()=>c);return a`
        ${r.length>0&&a`
            <div class="note warning" role="alert">
                <p>${r.join(" ")}</p>
                <${C} icon="X" label=${i.close} onClick=${()=>s({refusals:[]})} />
            </div>
        `}
        <${Qa} files=${e} />
        ${e.length+o>0&&a`
            <div class="tray">
                <ul aria-label=${i.attachments}>
                    ${e.map(c=>a`
                        <li key=${c} class=${W(c)?.kind==="voice"?"recorded":""}>
                            <${za} file=${c} />
                            <${C}
                                icon="X"
                                label=${i.remove}
                                onClick=${()=>s({files:e.filter(l=>l!==c)})}
                            />
                        </li>
                    `)}
                    ${o>0&&a`<li><${Q} /></li>`}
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
    `}var Ya=6;function Gi(t){let e=K(t).get();if(!nt(t).get()?.isAnonymous)return e;let n=[...Gt(t).get().messages.filter(({isOwn:r})=>!r).reverse(),...e.filter(r=>!at(r))];return[...new Set(n.flatMap(({nickname:r})=>r??[]))].map(r=>({nickname:r,role:"none",isMuted:!1,isPresent:!1}))}var _i=t=>nt(t).get()?.isAnonymous?()=>{}:Pe(t),Ui=({address:t,nickname:e},o)=>A(o).isPublic&&e?{nickname:e}:{address:t,nickname:e};function Hi(t,e,o){let n=_i(o),r=new Map;for(let u of Gi(o))for(let f of new Set([ot(u),n(u)]))f&&t.includes(f)&&r.set(f,[...r.get(f)??[],u]);let s=nt(o).get()?.isAnonymous,c=e.filter(({nickname:u})=>u||!s),l=[...e];for(let[u,f]of[...r].sort(([p],[h])=>h.length-p.length))for(let p of un(`@${u}`,t))!fn(t,p)||!mn(p,l)||(l.push(p),f.length===1&&c.push({...Ui(f[0],o),...p}));let m=t.length-t.trimStart().length;return c.sort(ln).map(u=>Wi(u,-m))}var Wi=(t,e)=>({...t,start:t.start+e,end:t.end+e});function Ki(t,{start:e,end:o},n,r){let s=n.length-(o-e);return[...t.filter(c=>c.end<=e),{...r,start:e,end:e+n.trimEnd().length},...t.filter(c=>c.start>=o).map(c=>Wi(c,s))]}function Vi(t,e,o){let[n,r]=x(0),[s,c]=x(!1),l=e.match(/\B@[^\s@]*$/)?.[0]??"";k(()=>{r(0),c(!1)},[l]);let m=l&&!s?Gi(t):[];if(m.length===0)return;let u=_i(t),f=g=>`${ot(g)} ${u(g)??""}`,p=m.filter(g=>!at(g)&&St(f(g),l.slice(1))).slice(0,Ya);if(p.length===0)return;function h(g){let v=u(g)??ot(g);o(`@${v} `,l.length,Ui(g,t))}let w=()=>h(p[n]??p[0]);return{attributes:{"aria-controls":"mentions","aria-activedescendant":`mention-${n}`},keys:{ArrowDown:()=>r((n+1)%p.length),ArrowUp:()=>r((n+p.length-1)%p.length),Enter:w,Tab:w,Escape:()=>c(!0)},list:a`
            <div id="mentions" class="mentions" role="listbox" aria-label=${i.members}>
                ${p.map((g,v)=>a`
                    <div
                        id="mention-${v}"
                        class="row"
                        role="option"
                        aria-selected=${v===n}
                        onClick=${()=>h(g)}
                    >
                        <${rt} address=${g.address} name=${ot(g)} detail=${u(g)??""} />
                    </div>
                `)}
            </div>
        `}}var ji="audio/mp4;codecs=mp4a.40.2";async function Ja(t){let o=(await new OfflineAudioContext(1,1,16e3).decodeAudioData(await t.arrayBuffer())).getChannelData(0),n=new Uint8Array(44+o.length*2),r=new DataView(n.buffer),s=(m,u)=>m+(u<<16),c=["fmt ",16,s(1,1),16e3,16e3*2,s(2,16)];return["RIFF",n.length-8,"WAVE",...c,"data",o.length*2].forEach((m,u)=>{typeof m=="string"?n.set(new TextEncoder().encode(m),u*4):r.setUint32(u*4,m,!0)}),o.forEach((m,u)=>{r.setInt16(44+u*2,Math.max(-1,Math.min(1,m))*32767,!0)}),new Blob([n],{type:"audio/wav"})}async function Za(t,e){if(e)return{name:"voice-message.m4a",blob:t.slice(0,t.size,"audio/mp4")};try{return{name:"voice-message.wav",blob:await Ja(t)}}catch{return{name:`voice-message.${t.type.includes("ogg")?"ogg":t.type.includes("mp4")?"m4a":"weba"}`,blob:t}}}async function qi(){let t=MediaRecorder.isTypeSupported(ji),e=await navigator.mediaDevices.getUserMedia({audio:!0}),o=()=>e.getTracks().forEach(m=>m.stop()),n;try{n=new MediaRecorder(e,t?{mimeType:ji}:{}),n.start()}catch(m){throw o(),m}let r=[];n.ondataavailable=({data:m})=>r.push(m);let s=new Promise(m=>n.onstop=m);function c(){n.state!=="inactive"&&n.stop(),o()}async function l(){c(),await s;let m=new Blob(r,{type:r[0]?.type});return m.size>0?Za(m,t):void 0}return{stop:c,finish:l}}var tc=900;function Xi({address:t,onSend:e,onClose:o}){let n=X(qi,[]),{value:r,error:s}=z(()=>n,[]),[c,l]=x(0),m=F(null),u=F("keep");async function f({stop:w,finish:g}){if(u.current==="discard")return w();wt(t,({preparations:y})=>({preparations:y+1}));let v=await g();wt(t,({preparations:y})=>({preparations:y-1})),v&&ge(t,v),v&&u.current==="send"&&e()}let p=w=>()=>{u.current=w,o()};k(()=>()=>{n.then(f,console.warn)},[]),k(()=>$r.subscribe(o),[]),k(()=>{s&&G(i.noMicrophone),(s||c>=tc)&&o()},[s,c]),k(()=>{if(!r)return;m.current?.querySelectorAll("button")[2].focus();let w=Date.now(),g=setInterval(()=>l(Math.round((Date.now()-w)/1e3)),1e3);return()=>clearInterval(g)},[r]);let h=!r;return a`
        <div ref=${m} class="composer-row">
            <div class="composer-box">
                <${C} icon="Trash2" label=${i.discard} onClick=${p("discard")} />
                <p class="recording" role="timer">
                    ${r?`${i.recording} ${Pt(c)}`:i.loading}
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
    `}function zi({address:t,text:e,chosen:o,placeholder:n,field:r,keys:s,onChange:c}){let l=Vi(t,e.slice(0,r.current?.selectionStart),u),m=J();function u(h,w=0,g){let v=r.current;if(!v)return;let y={start:v.selectionStart-w,end:v.selectionEnd};v.setRangeText(h,y.start,y.end,"end"),v.focus(),c(v.value,g&&Ki(o,y,h,g))}function f(h){let g=(l?.keys??s)[h.key];!g||h.shiftKey||Sn(h)||(h.preventDefault(),g())}let p=h=>_e(h,w=>u(w),r.current);return a`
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
    `}function ec(t){let{groups:e}=d();A(t).isGroup&&e.invitations.get().some(({group:n})=>n===t)&&e.join(t).catch(console.warn)}function oc({address:t,timeline:e,onShowNewest:o}){let n=d().conversation(t),r=It(t),s=$(r),c=Di(n),l=s?.kind==="edit",{text:m,chosen:u,setText:f}=l?Sr(s):c,p=m.trim(),h=()=>Hi(m,u,t);async function w(b){let{attachment:S}=b,E=n.send(b,{...Io,keepsMetadata:!0}).then(T=>S&&ei(T,S));await L(E)||(b.text&&c.setText(b.text,b.mentions),S&&ge(t,S))}function g(){let b=Ai(t).map(S=>({attachment:S}));p&&b.push({...b.pop(),text:p,mentions:h()}),b.length!==0&&(b[0].replyTo=s?.message,m&&f(""),r.set(void 0),o(),b.forEach(w),ec(t))}async function v(b){if(!p&&!b.file)return Do([b]);let S={mentions:h()};(p===b.text&&pn(u,b.mentions)||await L(n.edit(b,p,S)))&&r.set(void 0)}async function y(){let{files:b,preparations:S}=xt(t).get();if(S>0||!(p||l||b.length>0))return;let E=Qn(t,e.get().messages);E&&!await E||await(l?v(s.message):g())}return{intent:s,isEdit:l,text:m,chosen:u,setText:f,submit:y}}function Qi(t){let{address:e,timeline:o}=t,{intent:n,isEdit:r,text:s,chosen:c,setText:l,submit:m}=oc(t),{files:u,preparations:f}=$(xt(e)),{messages:p}=$(o),[h,w]=x(!1),g=F(null),v=F(m);v.current=m,Ri(g);let y=()=>It(e).set(void 0);zt(!!n,y,{ignoresBack:!0}),zt(h,()=>w(!1),{ignoresBack:!0});let b=n&&(p.find(({key:$t})=>$t===n.message.key)??n.message);k(()=>{b?.retracted&&y()},[b]),k(()=>{(n||!Ft())&&g.current?.focus()},[n?.kind,n?.message,u,h]);function S(){let $t=p.filter(No).at(-1);$t&&He($t)}let E=$t=>lo(e,$t),T=!s.trim()&&u.length===0&&f===0&&!r,V={Enter:!Ft()&&m,ArrowUp:T&&!n&&S};zn();let B=u.length>0?i.caption:i[ne(e)?"encrypted":"message"],ft=a`
        <div class="composer-row">
            <div class="composer-box">
                <${zi} onChange=${l} ...${{address:e,text:s,chosen:c,placeholder:B,field:g,keys:V}} />
                <${sr} address=${e} />
                ${!r&&a`<${Cn} icon="Paperclip" label=${i.attach} multiple onFiles=${E} />`}
            </div>
            ${T?a`<${C} icon="Mic" label=${i.record} look="primary" onClick=${()=>w(!0)} />`:a`<${nc} isEdit=${r} disabled=${f>0} onClick=${m} />`}
        </div>
    `,yt={address:e,onSend:()=>v.current(),onClose:()=>w(!1)};return a`
        <div class="composer">
            <${ar} address=${e} messages=${p} />
            ${n&&a`<${rc} kind=${n.kind} message=${b} messages=${p} onCancel=${y} />`}
            <${Fi} address=${e} />
            ${h?a`<${Xi} ...${yt} />`:ft}
        </div>
        <${Bi} address=${e} />
    `}function nc({isEdit:t,...e}){return a`
        <${C}
            icon=${t?"Check":"SendHorizontal"}
            label=${t?i.save:i.send}
            look="primary"
            onMouseDown=${o=>o.preventDefault()}
            ...${e}
        />
    `}function rc({kind:t,message:e,messages:o,onCancel:n}){let r={message:e,caption:Jt(e,o)?.text,title:t==="edit"&&i.editMessage};return a`
        <div class="intent">
            <${N} name=${t==="edit"?"Pencil":"Reply"} label=${i[t]} />
            <div class="quote"><${ao} ...${r} /></div>
            <${C} icon="X" label=${i.cancel} onClick=${n} />
        </div>
    `}function qo(t){import("./gallery-HNZLSYWY.js").then(({showGallery:e})=>e(t),()=>G(i.unreachable))}function uo({address:t}){return a`<${M} icon="Image" label=${i.gallery} onClick=${()=>qo(t)} />`}var Nt=U(!1);async function Yi(){Nt.set(await d().people.mayInvite())}function Kt(t){import("./new-invitation-PCHMIXEF.js").then(({showNewInvitation:e})=>e(t),()=>G(i.unreachable))}function Ji({group:t,isPublic:e}){let[o,n]=e?[i.makePrivate,i.makePrivateHint]:[i.makePublic,i.makePublicHint];return a`<${M} icon=${e?"Lock":"Users"} label=${o} onClick=${()=>Y(o,n,()=>d().groups.setPublic(t,!e))} />`}function Zi({group:t,isChannel:e}){let[o,n]=e?[i.endChannel,i.endChannelHint]:[i.makeChannel,i.makeChannelHint];async function r(){await d().groups.setChannel(t,!e),await dt(t)}return a`<${M} icon=${e?"Mic":"MicOff"} label=${o} onClick=${()=>Y(o,n,r)} />`}function ts({group:t}){let[e,o]=x(0),{value:n}=z(()=>d().groups.isHistoryHidden(t),[t,e]);if(n===void 0)return null;let[r,s]=n?[i.showHistory,i.showHistoryHint]:[i.hideHistory,i.hideHistoryHint];async function c(){await d().groups.setHistoryHidden(t,!n),o(e+1)}return a`<${M} icon=${n?"Eye":"EyeOff"} label=${r} onClick=${()=>Y(r,s,c)} />`}var Xo=t=>q.get().address===t&&Qt();function fo(t){I(i.leaveGroup,e=>a`<${ic} summary=${t} close=${e} />`)}function es({address:t,name:e}){Y(i.deleteGroup,O(i.deleteGroupHint,{name:P(t,e)}),async()=>{await d().groups.delete(t),Xo(t)})}function ic({summary:t,close:e}){let{address:o,name:n,isPublic:r}=t;z(()=>dt(o),[]);let s=$(nt(o))?.isLastOwner,c=$(K(o)).filter(p=>!at(p)),l=c.filter(({assignableRoles:p})=>s&&p.includes("owner"));l.sort((p,h)=>Number(ee(h))-Number(ee(p)));let m=Pe(o),u=p=>m(p)?`${ot(p)} (${p.address})`:ot(p);async function f({successor:p}){p&&await d().groups.setRole(o,p,"owner"),await d().groups.leave(o),e(),Xo(o)}if(s&&c.length===0&&!r){let p=()=>d().groups.delete(o).then(e).then(()=>Xo(o));return a`
            <${tt} action=${i.deleteGroup} isDanger onCancel=${e} onSubmit=${p}>
                <p>${i.onlyMember} ${O(i.deleteGroupHint,{name:P(o,n)})}</p>
            <//>
        `}return a`
        <${tt} action=${i.leaveGroup} isDanger onCancel=${e} onSubmit=${f}>
            <p>${O(i.leaveHint,{name:P(o,n)})} ${!r&&i.leavePrivateHint}</p>
            ${l.length>0&&a`
                <label class="field">
                    ${i.nextOwner}
                    <select name="successor">
                        ${l.map(p=>a`<option value=${p.address}>${u(p)}</option>`)}
                    </select>
                </label>
            `}
        <//>
    `}var os=t=>I(i.groupInfo,()=>a`<${lc} group=${t} />`,"drawer");function sc(t,e){let{groups:o}=d(),{address:n="",nickname:r="",isMuted:s,assignableRoles:c,mayBeMuted:l}=e,m=ot(e),u=()=>dt(t),f=w=>c.includes(w),p=w=>()=>o.setRole(t,n,w).then(u),h=A(t).isPublic?"banned":"none";return[{icon:"MessageCircle",label:i.sendMessage,run:()=>D(n||`${t}/${r}`)},f("admin")&&{icon:"Shield",label:i.makeAdmin,run:p("admin")},f("member")&&ee(e)&&{icon:"Shield",label:i.dismissAdmin,run:p("member")},f("owner")&&{icon:"Crown",label:i.makeOwner,run:()=>Y(i.makeOwner,O(i.makeOwnerHint,{name:m}),p("owner"))},l&&{icon:s?"Mic":"MicOff",label:s?i.allowWriting:i.muteMember,run:()=>o.setMuted(t,e,!s).then(u)},f(h)&&{icon:"UserMinus",label:i.removeMember,isDanger:!0,run:()=>Y(i.removeMember,O(i.removeMemberHint,{name:m}),p(h))}]}function ac({group:t,member:e}){let o=ot(e),n=O(i.optionsFor,{name:o}),r=s=>lt(s,n,sc(t,e));return a`
        <li class="row">
            <${rt} address=${e.address} name=${o} detail=${at(e)?i.you:e.address} />
            ${e.isMuted&&a`<${N} name="MicOff" label=${i.muted} />`}
            ${ee(e)&&a`<span class="chip">${e.role==="owner"?i.owner:i.admin}</span>`}
            ${!at(e)&&a`<${mt} label=${n} onClick=${r} />`}
        </li>
    `}function zo({group:t}){let e=$(nt(t))?.mayInvite,o=$(Nt)?a`<${M} icon="Link" label=${i.inviteByLink} onClick=${()=>Kt(t)} />`:a`<small class="search-note">${i.noLinks}</small>`;return a`
        ${e&&a`<${M} icon="UserPlus" label=${i.addMembers} onClick=${()=>Zr(t)} />`}
        ${e&&Z(t)&&o}
    `}function cc({group:t}){let e=$(K(t)),o=$(nt(t)),r=!(o?.isForEverybody||o?.isAnonymous&&!o.mayModerate)&&e.length>0,{error:s,isLoading:c}=z(()=>dt(t),[t]);return a`
        <div class="section">
            <h3>${i.members}${r&&` (${e.length})`}</h3>
            <${zo} group=${t} />
            ${s&&a`<p class="problem" role="alert">${Et(s)}</p>`}
            ${c&&e.length===0&&a`<${Q} />`}
            <ul aria-label=${i.members}>
                ${e.map(l=>a`<${ac} key=${l.address??l.nickname} group=${t} member=${l} />`)}
            </ul>
        </div>
    `}function lc({group:t}){$(d().conversations);let e=A(t),o=$(nt(t)),n=o?.mayEdit&&!e.left,r=n&&!o?.isForEverybody,s=e.isPublic?i.publicGroup:i.privateGroup,c=()=>es(e);async function l(m){await d().groups.setProfile(t,m),await Rn(t)}return a`
        <${Ge} address=${t} name=${e.name} isGroup onName=${n&&l} onPicture=${n&&l} />
        ${!e.left&&a`
            ${!Z(t)&&a`<small class="search-note">${i.remoteGroup} ${e.isPublic?i.remotePublic:i.remotePrivate}</small>`}
            <div class="section"><${uo} address=${t} /></div>
            <${cc} group=${t} />
            <div class="section">
                <h3>${o?.isForEverybody?i.channelForEverybody:s}</h3>
                ${r&&a`<${Ji} group=${t} isPublic=${e.isPublic} />`}
                ${r&&Z(t)&&a`<${Zi} group=${t} isChannel=${o?.isChannel} />`}
                ${r&&!e.isPublic&&Z(t)&&a`<${ts} group=${t} />`}
                <${M} icon="Copy" label=${i.copyAddress} onClick=${()=>Xt(t)} />
                <${M} icon="LogOut" label=${i.leaveGroup} isDanger onClick=${()=>fo(e)} />
                ${o?.mayDelete&&a`
                    <${M} icon="Trash2" label=${i.deleteGroup} isDanger onClick=${c} />
                `}
            </div>
        `}
    `}var mc=36e5,uc=[{count:1,unit:"hour",hours:1},{count:8,unit:"hour",hours:8},{count:1,unit:"week",hours:168}],ns=t=>t?O(i.mutedUntil,{time:Xn(t)}):i.muted,po=({summary:t})=>t.muted&&a`<${N} name="BellOff" label=${ns(t.mutedUntil)} />`;function fc(t){I(i.mute,e=>{function o(r){let s=r&&Date.now()+r*mc;e(),L(d().conversation(t).setFlags({muted:!0,mutedUntil:s}),ns(s))}let n=uc.map(({count:r,unit:s,hours:c})=>{let l=r.toLocaleString(Bt,{style:"unit",unit:s,unitDisplay:"long"});return a`<${M} icon="Clock" label=${l} onClick=${()=>o(c)} />`});return a`
            <p>${i.muteHint}</p>
            <div class="choices">
                ${n}
                <${M} icon="BellOff" label=${i.muteAlways} onClick=${()=>o()} />
            </div>
        `})}function rs({address:t,muted:e,mentionsOnly:o,isGroup:n,left:r}){let s=d().conversation(t);async function c(){await s.setFlags({mentionsOnly:!o}),o?G(i.allMessagesHint):G(ne(t)?i.mentionsEncrypted:i.mentionsOnlyHint)}return[e?{icon:"Bell",label:i.unmute,run:()=>s.setFlags({muted:!1})}:{icon:"BellOff",label:i.mute,run:()=>fc(t)},n&&!r&&!e&&{icon:o?"Bell":"AtSign",label:o?i.allMessages:i.mentionsOnly,run:c}]}function $o(t){let{address:e,name:o,pinned:n,archived:r,markedUnread:s,unread:c,latest:l,isGroup:m,left:u}=t,f=d().conversation(e),p=()=>q.get().address===e&&Qt();async function h(){l&&f.markRead(l,{includesUnreadable:!0}),s&&await f.setFlags({markedUnread:!1})}function w(){return p(),f.setFlags({markedUnread:!0})}function g(){let b=O(i.deleteChatHint,{name:P(e,o)}),E=(m?Se(e):xe([d().address]))?`${b} ${i.keptForAdmins}`:b,T=l;Y(i.deleteChat,E,async()=>{let V=A(e).latest,B=V&&V.key!==T?.key&&V.time>=(T?.time??0);try{if(!B)return await f.delete().then(p)}catch(ft){if(Ct(ft)!=="conflict")throw ft}throw T=A(e).latest,new st(i.chatChanged)})}let v=c>0||s?{icon:"CheckCheck",label:i.markRead,run:h}:{icon:"MessageSquareDot",label:i.markUnread,run:w},y=yn(e)&&(!!l||m);return[y&&{icon:n?"PinOff":"Pin",label:n?i.unpin:i.pin,run:()=>f.setFlags({pinned:!n})},...rs(t),y&&{icon:r?"ArchiveRestore":"Archive",label:r?i.unarchive:i.archive,run:()=>f.setFlags({archived:!r}).then(()=>r||p())},y&&v,m&&!u&&{icon:"LogOut",label:i.leaveGroup,isDanger:!0,run:()=>fo(t)},y&&{icon:"Trash2",label:i.deleteChat,isDanger:!0,run:g}]}var pc=20;function dc(t){let{state:e}=$(d().status),o=t.flatMap(({address:n,isGroup:r,latest:s})=>r&&Z(n)&&s?.sender&&!s.isOwn?s.sender:[]);Dt(()=>{if(e!=="online")return;let n=()=>Dn(o).catch(console.warn);return n(),d().people.onProfile(r=>o.includes(r)&&n())},[e,o.join()])}function be({chats:t,label:e=i.chats,onOpen:o}){let{address:n}=$(q),[r,s]=x(pc);Dt(()=>s(1/0),[]),dc(t);let c=t.slice(0,r);return a`
        <ul aria-label=${e} onClick=${o}>
            ${c.map(l=>a`<${$c} key=${l.address} summary=${l} isOpen=${l.address===n} />`)}
        </ul>
    `}function $c({summary:t,isOpen:e}){let{address:o,isGroup:n,latest:r,muted:s,pinned:c,unread:l,markedUnread:m,unsentState:u}=t,f=s||t.mentionsOnly,p=ht(o,t.name),h=O(i.optionsFor,{name:p}),w=v=>lt(v,h,$o(t));return X(()=>a`
        <li class=${H("chat-row",{unread:l||m,muted:f})}>
            <button class="row" aria-current=${e} onClick=${()=>D(o)} ...${Ee(w)}>
                <${ct} address=${o} name=${p} isGroup=${n} />
                <span class="row-text">
                    <span class="line">
                        <bdi class="name">${p}</bdi>
                        ${r&&a`<time>${Ne(r.time)}</time>`}
                    </span>
                    <span class="line">
                        <span class="detail"><${gc} summary=${t} isOpen=${e} /></span>
                        ${u&&a`<${$e} state=${u} />`}
                        <${po} summary=${t} />
                        ${c&&a`<${N} name="Pin" label=${i.pinned} />`}
                        ${t.mentioned&&a`<${hc} />`}
                        ${(l>0||m)&&a`<${Qo} count=${m?0:l} />`}
                    </span>
                </span>
            </button>
            <${mt} icon="ChevronDown" label=${h} onClick=${w} />
        </li>
    `,[t,e,p,kt(Date.now())])}function Qo({count:t}){let e=t>99?"99+":t||"";return a`<span class="badge" role="img" aria-label=${O(i.unreadCount,{count:e}).trim()}>${e}</span>`}function hc(){return a`<span class="badge mentioned"><${N} name="AtSign" label=${i.mentioned} /></span>`}function gc({summary:t,isOpen:e}){let{address:o,latest:n,isGroup:r,left:s,reaction:c}=t,l=d().conversation(o),m=$(l.typing),[u]=$(xt(o)).files,f=$(l.draft)||u&&(W(u)?.kind==="voice"?i.voice:u.name);return $(K(o)),$(Nn(n?.sender??"")),s?t.isGone?i.groupGone:i.notMember:m.length>0?a`<em>${je(m,{address:o,isGroup:r})}</em>`:f&&!e?a`
            <em>${i.draft}</em>
            ${` ${f}`}
        `:n?c&&!t.unread?qe(t):a`
        ${n.isOwn&&!n.pendingChange&&!["sent",t.unsentState].includes(n.state)&&a`<${$e} state=${n.state} />`}
        ${(r||n.isOwn)&&a`
            <bdi>${_(n).name}</bdi>
            ${": "}
        `}
        <${se} message=${n} />
    `:i.noMessages}var is=18;function ss(t){let e=[...t];return e.length<=is?t:`…${e.slice(-is).join("").replace(/^\S*\s(?=\S)/,"")}`}function as(t,e){let[o]=an(e);if(!o)return;let n="",r=[];for(let{0:m,index:u}of t.matchAll(/.[\p{M}\uff9e\uff9f]*/gsu))for(n+=sn(m);r.length<n.length;)r.push(u);let s=[...n.matchAll(new RegExp(o,"g"))].map(({index:m})=>m),c=s.find(m=>!/[\p{L}\p{N}]/u.test(n[m-1]??""))??s[0];if(c===void 0)return;let l=r[c+o.length-1];return{start:r[c],end:r.find(m=>m>l)??t.length}}var Yo=new Map;it.subscribe(()=>Yo.clear());function cs(t,e){let o=()=>({conversation:e,onDevice:e?lr(e):!1}),n=async()=>t?d().searchInPages(t,o()):void 0,[r,s]=x(0);k(()=>d().onRetraction(()=>s(m=>m+1)),[]);let{value:c,...l}=z(n,[t,r],Eo);return{first:c,...l}}var ls=({address:t,isGroup:e})=>e&&!Z(t);function ms({query:t,onOpen:e}){let o=$(d().conversations)??[],{found:n,isLoading:r}=ue(t),s=cs(t),c=o.filter(({address:m,name:u})=>m===t||St(P(m,u),t)),l=n.filter(m=>!c.some(({address:u})=>u===m.address));return a`
        ${c.length>0&&a`
            <h3>${i.chats}</h3>
            <${be} chats=${c} onOpen=${e} />
        `}
        <${ie} people=${l} onOpen=${e} />
        <${fs} query=${t} ...${s} hasOthers=${r||c.length+l.length>0} />
        <${yo} />
        ${o.some(ls)&&a`<small class="search-note">${i.remoteNotSearched}</small>`}
    `}var us=t=>I(i.searchChat,()=>a`<${wc} address=${t} />`,"drawer");function wc({address:t}){let[e,o]=x(Yo.get(t)??""),n=cs(e.trim(),t);return k(()=>{Yo.set(t,e)},[e]),a`
        <${Mt} label=${i.search} value=${e} onChange=${o} autofocus />
        <div class="picker">
            ${ls(A(t))?a`<small class="search-note">${i.remoteGroup} ${i.searchedHere}</small>`:a`<${yo} address=${t} />`}
            ${e.trim()&&a`<${fs} query=${e.trim()} ...${n} isOneChat />`}
        </div>
    `}function fs({query:t,first:e,isLoading:o,error:n,hasOthers:r,isOneChat:s}){return o?a`<${Q} />`:n?a`<${j} icon="CircleAlert" text=${Et(n)} />`:e&&a`<${bc} key=${e} ...${{query:t,first:e,hasOthers:r,isOneChat:s}} />`}function bc({query:t,first:e,hasOthers:o,isOneChat:n}){let[{messages:r,loadOlder:s},c]=x(e),[l,m]=x(!1);async function u(){l||!s||(m(!0),await L(s().then(c)),m(!1))}let f=s?i.nothingFoundYet:i.nothingFound;return a`
        ${r.length>0?a`
            <h3>${i.messages}</h3>
            <ul aria-label=${i.messages}>
                ${r.map(p=>a`<${vc} ...${{message:p,query:t,isOneChat:n}} />`)}
            </ul>
        `:!o&&a`<${j} icon="Search" text=${f}><small>${i.matchesBeginnings}</small><//>`}
        ${s&&a`
            <div class="search-older">
                <button class="button" aria-disabled=${l} onClick=${u}>
                    ${l&&a`<span class="spinner"></span>`}${i.searchOlder}
                </button>
            </div>
        `}
    `}function yc(t,e){let o=Ht(t).text;for(let n of[o,...et(t).map(({name:r})=>r)]){let r=as(n,e);if(r)return a`
            ${ss(n.slice(0,r.start))}
            <mark>${n.slice(r.start,r.end)}</mark>
            ${n.slice(r.end)}
        `}return o}function vc({message:t,query:e,isOneChat:o}){let{address:n,isGroup:r,name:s}=A(t.conversation),c=ht(n,s),l=_(t),m=o?l:{address:n,name:c,isGroup:r},u=X(()=>yc(t,e),[t,e]);return a`
        <li>
            <button class="row" onClick=${()=>D(n,{...t})}>
                <${ct} ...${m} size="medium" />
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
    `}var ps=t=>I(i.contactInfo,()=>a`<${kc} address=${t} />`,"drawer");function Jo(t){Y(i.block,O(i.blockHint,{name:P(t)}),()=>d().people.block(t))}function kc({address:t}){let{people:e}=d(),o=$(e.contacts).find(l=>l.address===t),n=$(e.blocked).includes(t),r=({name:l})=>e.add(t,l),s=()=>L(e.add(t),i.requestSent),c=()=>Y(i.removeContact,i.removeContactHint,()=>e.remove(t));return a`
        <${Ge} address=${t} name=${o?.name||A(t).name} onName=${o&&r} />
        <div class="section">
            <${uo} address=${t} />
            <${M} icon="Copy" label=${i.copyAddress} onClick=${()=>Xt(t)} />
            ${o?a`<${M} icon="UserMinus" label=${i.removeContact} onClick=${c} />`:a`<${M} icon="UserPlus" label=${i.addContact} onClick=${s} />`}
            ${n?a`<${M} icon="Ban" label=${i.unblock} onClick=${()=>L(Me(t))} />`:a`<${M} icon="Ban" label=${i.block} isDanger onClick=${()=>Jo(t)} />`}
        </div>
    `}var ds=12;function xc({address:t,isGroup:e,left:o}){let n=$(d().conversation(t).typing),r=$(K(t)),s=$(d().people.contacts).find(u=>u.address===t),c=$(d().people.blocked).includes(t),l=$(nt(t)),m=jo();if(!d().conversations.get())return"";if(n.length>0)return je(n,{address:t,isGroup:e});if(l?.isForEverybody&&!o)return i.channelForEverybody;if(e){let u=r.filter(f=>!at(f));return o||u.length===0?i.group:[...u.slice(0,ds).map(ot),u.length>ds?"…":i.you].join(", ")}return s?m||c||s.presence==="offline"?"":i[s.presence]:t}function $s({summary:t}){let{address:e,isGroup:o}=t,n=d().conversations.get()?t.name:i.title,r=o?i.groupInfo:i.contactInfo,s=()=>o?os(e):ps(e);function c(l){let m=!o&&!d().people.blocked.get().includes(e);lt(l,i.chatOptions,[{icon:"Info",label:r,run:s},{icon:"Image",label:i.gallery,run:()=>qo(e)},cr(e),...$o(t),m&&{icon:"Ban",label:i.block,isDanger:!0,run:()=>Jo(e)}])}return a`
        <div class="bar chat-header">
            <${C} icon="ArrowLeft" label=${i.back} look="back" onClick=${Qt} />
            <h2>
                <button class="row" title=${r} onClick=${s}>
                    <${rt} address=${e} name=${n} isGroup=${o} detail=${xc(t)} />
                </button>
            </h2>
            <${po} summary=${t} />
            <${Lr} address=${e} />
            <${C} icon="Search" label=${i.searchChat} onClick=${()=>us(e)} />
            <${mt} label=${i.chatOptions} onClick=${c} />
        </div>
    `}function hs(t,e,o,n){let{start:r,end:s}=o.beforeDrawing(e),{isAtEnd:c}=o,[l,m]=x("idle"),[u,f]=x(""),p=J(),h=async()=>m("idle");function w(b){l==="idle"&&(m("loading"),b().then(h,()=>m("failed")))}function g(){let b=o.nearEdges();b.top&&r===0&&e.hasOlder?w(t.loadOlder):b.bottom&&s===e.messages.length&&e.hasNewer&&w(t.loadNewer);let S=e.messages.slice(r,s).find(({key:E})=>E===o.topKey);f(S?oe(S.time):""),o.isAtEnd!==c&&p(),n()}function v(){o.measure();let b=o.nearEdges();b.top&&r>0||b.bottom&&s<e.messages.length?p():g()}let y=F(()=>{});return y.current=()=>{o.restore(),g()},ce(h),k(()=>y.current()),k(()=>{let b=o.element.current,S=new ResizeObserver(()=>y.current());return b&&[b,...b.children].forEach(E=>S.observe(E)),()=>S.disconnect()},[]),{start:r,end:s,day:u,onScroll:v,retry:h,hasFailed:l==="failed"}}var Sc=500,Oc={messages:[],isLoading:!0,hasOlder:!1,hasNewer:!1};function Cc(t){let e=J();R(window,"focus",e),R(window,"blur",e),R(document,"visibilitychange",e);let o=An(),n=$(d().status).state==="online",r=!$(d().isListCurrent)&&n;return!document.hidden&&!o&&!r&&(t||document.hasFocus())}function Ec({address:t,markedUnread:e}){let o=d().conversation(t),n=F({timer:0,message:void 0}).current;function r(){clearTimeout(n.timer),n.message&&it.get()&&o.markRead(n.message),n.message=void 0}return k(()=>(e&&o.setFlags({markedUnread:!1}).catch(console.warn),r),[]),R(document,"visibilitychange",r),({message:s,isNewest:c})=>{n.message||Be(t).catch(console.warn),n.message=s,clearTimeout(n.timer),c?r():n.timer=setTimeout(r,Sc)}}function gs({timeline:t,scroller:e,unread:o},n,r){let s=J(),[c,l]=x(!1),m=$(d().status).state,u=Cc(o.isOpening),f=Ec(n);e.measure();let{isFollowing:p,anchorKey:h}=e,g={isAttentive:u,isFollowing:p,mayLoad:m==="online"&&!c,topKey:h},{needs:v,target:y,goesToEnd:b}=o.update(r,n,g);y&&e.goTo(y,!1),b&&e.goToEnd();async function S(){if(v==="oldestKey"){let T=await d().conversation(n.address).firstUnread();return o.oldestKey=T?.key??"",s()}await t.loadOlder(),l(t.get()===r)}k(()=>l(!1),[m]),k(()=>{v&&S().catch(()=>l(!0))},[v,v==="older"&&r]);function E(){let T=u&&o.see(e.bottomKey,e.anchorKey);T&&f(T)}return{state:v&&o.isOpening&&p?Oc:r,markSeen:E}}function ws({address:t}){let[e,o]=x("");function n(r){r.conversation===t&&o(`${_(r).name}: ${Ht(r).text}`)}return k(()=>d().onMessage(n),[t]),Dt(()=>{let r=setTimeout(()=>o(""),2e3);return()=>clearTimeout(r)},[e]),a`<div class="unseen" aria-live="polite">${e}</div>`}var Ac=20,Mc=Ce(".select input, .message:not(:has(.select)) [aria-haspopup], .event button");async function Tc(t,e){for(let o=0;o<Ac;o++){let n=t.get().messages.find(r=>r.key===e.key)?.replyTo?.key;if(n)return n;await t.loadOlder()}throw new st(i.originalMissing)}function Lc(t,e){let o=$(t),n=()=>o.messages.filter(({ids:r})=>!r.stanza);return X(()=>e&&o.error?{...o,messages:n(),hasOlder:!1}:o,[o,e])}function ys({summary:t,place:e,onShowNewest:o}){let{timeline:n,scroller:r,unread:s}=e,c=J(),l=Lc(n,t.left);if(e.destination&&!l.isLoading){let B=Pc(l.messages,e.destination);e.unfolded.add(B),p(B),e.destination=void 0}let m=gs(e,t,l);e.seeksMention&&!s.isOpening&&(e.seeksMention=!1,w());let u=X(()=>({...m.state,messages:mi(m.state.messages)}),[m.state]),f=hs(n,u,r,m.markSeen);function p(B){s.hold(),r.goTo(B,!0)}function h(){if(!s.isLineBelow(r.bottomKey))return o();r.goTo(s.line,!1),c()}function w(){let B=d().conversation(t.address),ft=s.unseen.find(yt=>B.mentionsUser(yt));return ft?(s.release(),r.goTo(ft.key,!0),!0):!1}function g(){u.hasNewer?Cr(t.address):w()?c():h()}let v=F(null);function y(){for(let B of v.current?.getAnimations()??[])B.currentTime=0;f.onScroll()}let b=X(()=>B=>{L(Tc(n,B).then(p)).then(c)},[]),{address:S,isGroup:E}=t,T=K(S).get(),V={timeline:n,isGroup:E,mayWrite:!Lt(S),mayReact:Ie(S),members:T,onShowOriginal:b};return a`
        <div class=${H("history",{"of-group":E})}>
            <div
                ref=${r.element}
                class="log"
                role="log"
                aria-live="off"
                aria-label=${i.messages}
                tabindex="0"
                onScroll=${y}
                onKeyDown=${Mc}
            >
                <div class="log-content">
                    ${u.hasOlder&&a`<${bs} ...${f} />`}
                    <${Ic} state=${u} summary=${t} />
                    ${xi(u.messages,f,s.line,V)}
                    ${T.length===1&&!t.left&&a`
                        <div class="first-steps"><${zo} group=${S} /></div>
                    `}
                    ${u.hasNewer&&a`<${bs} ...${f} />`}
                </div>
            </div>
            ${f.day&&a`<p ref=${v} class="day floating" aria-hidden="true">${f.day}</p>`}
            ${(!r.isAtEnd||s.isHeld&&t.unread>0)&&a`
                ${t.mentioned&&a`
                    <div class="to-mention">
                        <${C} icon="AtSign" label=${i.toMention} onClick=${g} />
                    </div>
                `}
                <div class="to-newest">
                    ${t.unread>0&&a`<${Qo} count=${t.unread} />`}
                    <${C} icon="ChevronDown" label=${i.toNewest} onClick=${h} />
                </div>
            `}
        </div>
    `}function Pc(t,e){let o=t.filter(({time:r})=>r<=e.time).reverse();return(t.find(({key:r})=>r===e.key)??o.find(({text:r})=>r===e.text)??o[0])?.key??e.key}function bs({hasFailed:t,retry:e}){return a`
        <div class="edge">
            ${t?a`<button class="button" onClick=${e}>${i.loadMore}</button>`:a`<${Q} />`}
        </div>
    `}function Ic({state:{isLoading:t,error:e,messages:o},summary:{left:n,isGone:r}}){let s=$(d().status).state==="offline";return r?null:t?s?a`<${j} icon="WifiOff" text=${i.historyOffline} />`:a`<${Q} />`:e?a`<${j} icon="Info" text=${n?i.membersOnly:i.noHistory} />`:o.length===0&&a`<${j} icon="MessageCircle" text=${i.sayHello} />`}var Rc=1e3;function Nc({address:t,isGroup:e,left:o}){let{state:n}=$(d().status);$(K(t)),k(()=>{if(!e||o||n!=="online")return;let r=0,s=()=>{r=0,dt(t).catch(console.warn)};s();let c=m=>{(m===t||K(t).get().some(f=>f.address===m))&&(r||=setTimeout(s,Rc))},l=[d().groups.onMembers(c),d().people.onProfile(c)];return()=>{for(let m of l)m();clearTimeout(r)}},[e,o,n])}function Dc(){let t=F(null),e=F(document.activeElement).current;return k(()=>(t.current?.contains(document.activeElement)||t.current?.focus(),()=>{!q.get().address&&e instanceof HTMLButtonElement&&e.focus({preventScroll:!0})}),[]),t}function vs({summary:t,around:e}){let{address:o}=t,n=Er(o,e),{timeline:r,scroller:s}=n;$(d().people.blocked);let c=J(),l=Dc();Nc(t);function m(){if(r.get().hasNewer)return re(o),D(o);n.unread.release(),s.goToEnd(),c()}let u=Lt(o),f={timeline:r,onShowNewest:m};return a`
        <section ref=${l} class="chat" tabindex="-1" aria-label=${ht(o,t.name)} onKeyDown=${Ni}>
            <${_r} timeline=${r}><${$s} summary=${t} /><//>
            <${mo} />
            <${io} />
            <${ys} key=${n} summary=${t} place=${n} onShowNewest=${m} />
            ${u?a`<${Bc} summary=${t} obstacle=${u} />`:a`<${Qi} address=${o} ...${f} />`}
            <${ws} address=${o} />
        </section>
    `}function Bc({summary:{address:t,mayRejoin:e},obstacle:o}){let n=(r,s)=>a`<button class="button" onClick=${()=>L(s(t))}>${r}</button>`;return a`
        <div class="read-only">
            <p role="status">${i[o]}</p>
            ${o==="youBlocked"&&n(i.unblock,Me)}
            ${o==="notMember"&&e&&n(i.rejoin,r=>d().groups.join(r))}
        </div>
    `}var Zo=()=>I(i.newChat,()=>a`<${Fc} />`,"tall");function Fc(){let[t,e]=x(""),{found:o,isLoading:n}=ue(t.trim()),r=$(Nt);return a`
        <${Mt} label=${i.nameOrUsername} value=${t} onChange=${e} autofocus=${!Ft()} />
        <div class="picker">
            ${!t&&a`
                <${M} icon="Users" label=${i.newGroup} onClick=${he} />
                <${M} icon="AtSign" label=${i.joinGroup} onClick=${Jr} />
                ${r&&a`<${M} icon="UserPlus" label=${i.invite} onClick=${()=>Kt()} />`}
            `}
            <${ie} people=${o} />
            ${t&&o.length===0&&a`<${Ao} query=${t} isLoading=${n} onTry=${D} />`}
        </div>
    `}function ho(){return a`
        <div class="first-steps">
            <${M} icon="Search" label=${i.findPerson} onClick=${Zo} />
            <${M} icon="Users" label=${i.newGroup} onClick=${he} />
            ${$(Nt)&&a`<${M} icon="UserPlus" label=${i.invite} onClick=${()=>Kt()} />`}
        </div>
    `}var tn="eiderSilent";var Gc=[[660,0],[990,.09]],ks=.25,bt,en=-1/0,ae=()=>localStorage.getItem(tn)===null;function xs(){ae()?localStorage.setItem(tn,"true"):localStorage.removeItem(tn),go(),on()}function go(){bt||!ae()||!globalThis.AudioContext||(bt=new AudioContext,bt.resume().then(Ss,console.warn))}function Ss(){performance.now()-en>=2e3/2&&bt?.suspend().catch(console.warn)}function on(){if(!(!bt||!ae()||performance.now()-en<2e3)){en=performance.now(),bt.resume().catch(console.warn);for(let[t,e]of Gc){let o=bt.currentTime+e,n=new OscillatorNode(bt,{frequency:t}),r=new GainNode(bt);r.gain.setValueAtTime(.12,o),r.gain.exponentialRampToValueAtTime(.001,o+ks),n.connect(r).connect(bt.destination),n.start(o),n.stop(o+ks)}setTimeout(Ss,2e3)}}function Os(){let{groups:t,people:e}=d(),o=$(t.invitations),n=$(e.requests);return o.length+n.length===0?null:a`
        <ul aria-label=${i.requests}>
            ${o.map(r=>a`<${_c} key=${r.group} ...${r} />`)}
            ${n.map(r=>a`
                <li key=${r} class="request">
                    <div class="row"><${rt} address=${r} detail=${O(i.wantsContact,{address:r})} /></div>
                    <${Cs}
                        accept=${()=>e.add(r).then(()=>D(r))}
                        decline=${()=>e.remove(r)}
                    />
                </li>
            `)}
        </ul>
    `}function _c({group:t,name:e=i.group,from:o}){let{groups:n}=d(),r=O(i.invitedBy,{name:ht(o)});return a`
        <li class="request">
            <div class="row"><${rt} name=${e} detail=${r} isGroup /></div>
            <${Cs}
                accept=${()=>n.join(t).then(()=>me(t))}
                decline=${()=>n.leave(t)}
            />
        </li>
    `}function Cs({accept:t,decline:e}){return a`
        <div class="buttons">
            <button class="button" onClick=${()=>L(e())}>${i.decline}</button>
            <button class="button primary" onClick=${()=>L(t())}>${i.accept}</button>
        </div>
    `}var Uc=8,Hc=20,Wc=Ce("input, button.row");function Kc(t){lt(t,i.menu,[{icon:"Users",label:i.newGroup,run:he},Nt.get()&&{icon:"UserPlus",label:i.invite,run:Kt},{icon:"Smile",label:i.profile,run:xo},{icon:ae()?"BellOff":"Bell",label:ae()?i.soundOff:i.soundOn,run:xs},{icon:"KeyRound",label:i.account,run:()=>open(fr(),"_blank","noopener")},{icon:"LogOut",label:i.logOut,isDanger:!0,run:pr}])}function Es(){let[t,e]=x(""),{address:o}=d();return zt(t!=="",()=>e("")),a`
        <section class="sidebar" aria-label=${i.chats} onKeyDown=${Wc}>
            <div class="bar">
                <button class="icon-button" aria-label=${i.profile} title=${i.profile} onClick=${xo}>
                    <${ct} address=${o} name=${ht(o)} size="small" />
                </button>
                <h2>${i.chats}</h2>
                <${C} icon="SquarePen" label=${i.newChat} onClick=${Zo} />
                <${mt} label=${i.menu} onClick=${Kc} />
            </div>
            <${Mt} label=${i.search} value=${t} onChange=${e} />
            <${mo} />
            <${io} />
            <${nr} />
            <div class="sidebar-content">
                ${t.trim()?a`<${ms} query=${t.trim()} onOpen=${()=>e("")} />`:a`<${Vc} />`}
            </div>
            <${ur} isDismissible />
        </section>
    `}function Vc(){let[t,e]=x(!1),o=$(d().conversations),n=$(d().groups.invitations),r=o?.filter(u=>u.archived)??[];if(k(()=>e(!1),[r.length===0]),zt(t,()=>e(!1)),!o)return a`<${qc} />`;if(t)return a`
            <${M} icon="ArrowLeft" label=${i.allChats} onClick=${()=>e(!1)} />
            <h3>${i.archived}</h3>
            <${be} chats=${r} label=${i.archived} />
        `;let s=r.flatMap(({unsentState:u})=>u??[]),c=s.find(u=>u!=="queued")??s[0],l=n.map(({group:u})=>u),m=o.filter(u=>!u.archived&&!(u.left&&l.includes(u.address)));return a`
        ${r.length>0&&a`
            <${M}
                icon="Archive"
                label="${i.archived} (${r.length})${c?` · ${i[To[c].label]}`:""}"
                onClick=${()=>e(!0)}
            />
        `}
        <${Os} />
        <${be} chats=${m} />
        ${o.length<Uc&&a`<${jc} conversations=${o} />`}
    `}function jc({conversations:t}){let e=$(d().people.contacts);if(e.length+t.length===0)return a`<${j} icon="MessageCircle" text=${i.noChats}><${ho} /><//>`;let o=e.filter(n=>!t.some(({address:r})=>r===n.address));return a`<${ie} people=${o.slice(0,Hc)} />`}function qc(){return a`
        <div class="skeleton" role="progressbar" aria-label=${i.loading}>
            ${Array.from({length:6},()=>a`
                    <div class="row">
                        <span class="avatar"></span>
                        <span class="row-text"></span>
                    </div>
                `)}
        </div>
    `}function As({muted:t,mentionsOnly:e},o,{hasFocus:n,isChatOpen:r,mayNotify:s}){if(!(t||e&&!o||n&&r))return!n&&s?"notification":"sound"}var Ms=t=>t.filter(({muted:e,mentioned:o})=>e&&o).length,wo=class{#t;find(e){let o=this.#t,n=e.flatMap(({reaction:s})=>s?.id??[]),r=e.filter(({reaction:s})=>s&&o&&!o.has(s.id));return this.#t=new Set([...[...o??[]].slice(-5e3),...n]),r}};var Ts=()=>globalThis.Notification?.permission==="granted"&&!!it.get()?.isTrusted;async function Ls(t,e,o){await t.showNotification(e,{icon:"icon.png",...o});for(let n of await t.getNotifications({tag:o.tag}))n.body!==o.body&&ko(t,n)}async function rn(t,e){!document.hasFocus()&&Ts()&&await vo(o=>Ls(o,t,e))}function Ps(t,e,o,n){let{address:r,name:s,isGroup:c}=t,l=As(t,e,{hasFocus:document.hasFocus(),isChatOpen:q.get().address===r,mayNotify:Ts()}),u={body:o,tag:r,renotify:!0,data:{jid:r,isRoom:c,key:n}};return l==="sound"&&on(),l==="notification"&&rn(P(r,s),u).catch(console.warn),l}var nn=t=>d().conversation(t.conversation).mentionsUser(t);function Is(t){let{text:e}=Ht(t);return A(t.conversation).isGroup?`${_(t).name}: ${e}`:e}function Rs(t){t.call&&hr()||Ps(A(t.conversation),nn(t),Is(t),t.key)}function Xc(t,e){let{address:o,mentionsOnly:n,unread:r}=A(t.conversation),s=!n||nn(t);if(n&&s&&!nn(e)&&r>0)return Rs(t);vo(async c=>{let m=(await c.getNotifications({tag:o})).find(({data:f})=>f?.key===t.key);if(!m)return;let u={body:Is(t),tag:o,data:m.data,silent:!0};s?await Ls(c,m.title,u):ko(c,m)}).catch(console.warn)}function zc(){let{conversations:t,isListCurrent:e}=d(),o=new wo;function n(){if(e.get())for(let s of o.find(t.get()??[])){if(s.unread>0&&!document.hasFocus())continue;let c=qe(s);Ps(s,!1,c)==="sound"&&G(c)}}n();let r=[t.subscribe(n),e.subscribe(n)];return()=>r.forEach(s=>s())}function Qc(){let{invitations:t}=d().groups,e=t.get();return t.subscribe(o=>{for(let{group:n,name:r,from:s}of o){if(e.some(m=>m.group===n&&m.name===r))continue;let c=O(i.invitedBy,{name:P(s)}),l=e.some(m=>m.group===n);rn(r??i.group,{body:c,tag:n,silent:l}).catch(console.warn)}e=o})}function Yc(){let{requests:t}=d().people,e=new Set(t.get());return t.subscribe(o=>{for(let n of o.filter(r=>!e.has(r))){e.add(n);let r=O(i.wantsContact,{address:n});rn(P(n),{body:r,tag:`request ${n}`}).catch(console.warn)}})}function Ns(){k(()=>d().onMessage(Rs),[]),k(()=>d().onEdit(Xc),[]),k(()=>d().onRetraction(e=>Be(e).catch(console.warn)),[]),k(zc,[]),k(Qc,[]),k(Yc,[]);let{value:t}=z(()=>navigator.permissions.query({name:"notifications"}),[]);R(window,"click",go),R(window,"keypress",go),R(t,"change",()=>De().catch(console.warn))}function Ds(){let t=$(d().conversations)??[],e=$(d().groups.invitations).length+$(d().people.requests).length,o=t.reduce((r,{muted:s,unread:c})=>r+(s?0:c),e),n=o+Ms(t);k(()=>(document.title=n>0?`(${n>99?"99+":n}) ${i.title}`:i.title,navigator.setAppBadge?.(o).catch(console.warn),()=>{document.title=i.title}),[o,n])}function lv(){let t=$(it),[e]=bn(o=>reportError(o));return e?a`
            <main class="login">
                <h1 class="unseen">${i.title}</h1>
                <${j} icon="CircleAlert" text=${i.failed}>
                    <button class="button primary" onClick=${()=>location.reload()}>${i.retry}</button>
                <//>
            </main>
        `:a`
        <${t?Jc:Ii} key=${t} />
        <${Mn} />
    `}function Jc(){let{address:t,around:e}=$(q);$(d().conversations),k(()=>d().people.onProfile(Bn),[]),k(()=>{Li()},[]),qn(),Ns(),Ds(),ce(Yi),ce(De),R(br,"message",dr),R(window,"keydown",On),R(window,"online",d().reconnect),R(window,"offline",Mi),R(document,"visibilitychange",()=>document.hidden||d().reconnect()),R(window,"beforeunload",s=>{!it.get()?.isTrusted&&d().unsent.get().length>0&&s.preventDefault()});let o=F(!1),n=$(d().isListCurrent);($(d().status).state==="offline"||n)&&(o.current=!0);let r=o.current&&t&&A(t);return a`
        <${gr} />
        <main class=${H("messenger",{"has-chat":r})}>
            <h1 class="unseen">${i.title}</h1>
            <${Es} />
            ${r?a`<${vs} key=${t} summary=${r} around=${e} />`:a`<${Zc} />`}
            <${si} />
        </main>
    `}function Zc(){let{address:t}=$(q);return!$(d().conversations)||t?a`<div class="welcome"><${Q} /></div>`:a`
        <div class="welcome">
            <img src="icon.svg" alt="" width="88" height="88" />
            <h2>${i.welcome}</h2>
            <p>${i.welcomeHint}</p>
            <${ho} />
            <small>${i.privacy}</small>
        </div>
    `}export{It as a,fl as b,ue as c,Ao as d,Lo as e,de as f,Ht as g,Dr as h,Br as i,Xe as j,Xr as k,jp as l,ze as m,Fr as n,js as o,qs as p,Je as q,Xs as r,lo as s,jo as t,rn as u,gd as v,lv as w};
