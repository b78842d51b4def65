import{$a as W,$b as Dt,$c as rr,Aa as d,Ab as I,Ac as Gn,Ba as se,Bb as Y,Ca as mn,Cb as yn,Da as T,Db as vn,Dc as ee,Ea as Wt,Eb as le,Ec as _n,Fa as jt,Fb as kn,Ga as un,Gb as Ae,Ha as yt,Hb as xn,Hc as Un,Ia as ke,Ib as Sn,Ic as Hn,Ja as Z,Jb as Cn,Jc as Wn,Ka as fn,Kb as On,Kc as jn,La as pn,Lb as L,Lc as Vn,Mb as $t,Mc as Kn,Na as xe,Nb as Ot,Nc as qn,Oa as Se,Ob as En,Oc as zn,Pa as Vt,Pb as H,Pc as Xn,Qa as It,Qb as ht,Qc as Qn,Ra as i,Rb as ft,Rc as Yn,Sb as et,Sc as Jn,Ta as C,Tb as me,Tc as Zn,Ua as Ce,Ub as pt,Uc as tr,Va as it,Vb as Xt,Vc as vo,Wa as kt,Wb as Et,Wc as er,Xa as xt,Xb as Te,Xc as or,Ya as G,Yb as _,Yc as Re,Za as M,Zb as An,Zc as nr,_a as Kt,_b as Nt,_c as Ne,ab as N,ac as Tn,ad as De,bb as O,bc as Me,bd as st,cb as A,cc as Qt,cd as nt,da as sn,db as Q,dc as Le,dd as Be,ea as yo,eb as K,ec as Mn,ed as ko,fa as ve,fb as qt,fc as At,fd as ir,ga as an,gb as Rt,gc as Ln,gd as sr,hb as dn,hc as Bt,hd as ar,ib as $n,ic as Yt,id as at,jb as Oe,jc as Pn,jd as ct,ka as cn,kb as Ee,kc as In,kd as Fe,lc as Rn,ma as x,mb as tt,mc as Nn,md as cr,na as Pt,nb as St,nc as Tt,nd as xo,oa as k,ob as ae,oc as Pe,od as So,pa as F,pb as Ct,pc as j,pd as lr,qa as z,qb as hn,qc as dt,qd as mr,ra as ln,rb as q,rc as Jt,rd as ur,sa as a,sc as Dn,sd as fr,ta as U,tb as D,tc as Ie,td as pr,ua as J,ub as ce,uc as Bn,ud as dr,va as $,vb as zt,vc as Zt,wa as R,wd as $r,xa as X,xb as gn,xc as te,ya as Ht,yb as wn,za as rt,zb as bn,zc as Fn}from"./chunk-BGUJFTXD.js";var Ft=Wt(()=>U(void 0)),Ge=t=>Ft(t.conversation).set({kind:"reply",message:t}),_e=t=>Ft(t.conversation).set({kind:"edit",message:t,text:t.text});var Ue=t=>t.offsetTop+t.offsetHeight,He=class{element={current:null};isAtEnd=!0;bottomKey;#t=!1;#e=!0;#s=0;#n="";#o;#r;goTo(e,o){this.#r={key:e,isHighlighted:o}}goToEnd(){this.measure(),this.isAtEnd=!0}holdTop(e){this.measure();let o=this.#i(e);o&&(this.isAtEnd=!1,this.#o={key:e,edge:o.offsetTop,isTop:!0})}detach(){this.#t=!0}get isFollowing(){return this.isAtEnd&&!this.#r}get anchorKey(){return this.#o?.key}beforeDrawing({messages:e,hasNewer:o}){this.measure();let n=this.#r?.key??(this.isAtEnd?void 0:this.#o?.key),r=n?e.findIndex(m=>m.key===n):-1;this.#t&&r<0&&(this.isAtEnd=!0);let s=e.length-140,c=Math.max(0,r<0?s:Math.min(r-55,s)),l=Math.min(e.length,c+140);return this.#e=l===e.length&&!o,{start:c,end:l}}measure(){if(!this.element.current||this.#t||this.#o?.isTop)return;let{scrollTop:e,scrollHeight:o,clientWidth:n,clientHeight:r}=this.element.current,s=`${n} ${r}`;o-e-r<24?this.isAtEnd||=this.#e:e<this.#s&&s===this.#n&&(this.isAtEnd=!1);let c=this.#a(),l=c.find(u=>Ue(u)>e),m=u=>Math.min(u.offsetTop+28,Ue(u))<=e+r,{key:f,caption:p}=c.filter(m).at(-1)?.dataset??{};this.#o=l&&{key:l.dataset.key,edge:Ue(l)},this.bottomKey=p??f,this.#s=e,this.#n=s}restore(){let e=this.element.current;if(!e)return;let[o,n]=[this.#i(this.#r?.key),this.#i(this.#o?.key)];if(o)this.isAtEnd=!1,e.scrollTop=o.offsetTop-e.clientHeight/3,this.#r?.isHighlighted&&o.animate({background:["var(--highlight)","transparent"]},3e3);else if(this.isAtEnd)e.scrollTop=e.scrollHeight;else if(n&&this.#o){let{edge:r,isTop:s}=this.#o,c=(s?n.offsetTop:Ue(n))-r;(c!==0||this.#t)&&(e.scrollTop=this.#s+c)}this.#r=this.#o=void 0,this.#t=!1,this.measure()}get topKey(){return this.isAtEnd||this.#s<24?void 0:this.#o?.key}nearEdges(){let{scrollTop:e=0,scrollHeight:o=0,clientHeight:n=0}=this.element.current??{};return{top:e<700,bottom:o-e-n<700}}#i(e){return e?this.#a().find(({dataset:o})=>o.key===e||o.caption===e):void 0}#a(){return[...this.element.current?.querySelectorAll("[data-key]")??[]]}};var ws=3e5,Co=class{scroller=new He;unread=new xn;unfolded=new Set;seeksMention=!1;#t;constructor(e,o){this.around=o,this.destination=o,this.timeline=o?d().conversation(e).timeline({around:o,...vn}):le(e)}get isLongLeft(){return this.#t!==void 0&&Date.now()-this.#t>ws}enter(){this.#t!==void 0&&(this.unread.reopen(!this.isLongLeft),this.#t=void 0)}leave(){this.#t=Date.now(),this.scroller.detach()}},lt=new Map;rt.subscribe(()=>lt.clear());function oe(t){let e=lt.get(t);e?.around&&e.timeline.close(),lt.delete(t)}function hr(t,e){let o=lt.get(t);o&&(e&&e!==o.around||o.isLongLeft&&T(t).unread>0||!o.around&&o.timeline!==le(t))&&oe(t);let r=lt.get(t)??new Co(t,e);return lt.delete(t),lt.set(t,r),lt.size>yn&&oe([...lt.keys()][0]),r.enter(),r}var Qc=t=>lt.get(t)?.unread.line??"";function gr(t){oe(t),hr(t).seeksMention=!0,D(t)}function wr(t,e){let o=hr(t,e);return k(()=>()=>{o.leave(),!(!o.timeline.get().error||lt.get(t)!==o)&&(oe(t),o.around||kn(t))},[o]),o}function We({conversation:t,key:e}){let o=lt.get(t),n=J(),r=!!o?.unfolded.has(e);function s(c){o?.unfolded[c?"add":"delete"](e),c&&o?.scroller.holdTop(e),n()}return[r,s]}var Oo=250;function ue(t){let{people:e,conversations:o}=d(),n=(o.get()??[]).filter(({isGroup:p,address:u})=>!p&&jt(u)),{value:r=[],isLoading:s}=X(()=>e.find(t),[t],t?Oo:0),l=[...[...$(e.contacts),...n,...r].filter(({address:p,name:u})=>Ot(`${L(p,u)} ${p.split("@")[0]}`,t)),...s?[]:r];jt(yt(t))&&l.push({address:yt(t)});let m=new Map;for(let{address:p,name:u}of l)m.set(p,m.get(p)??u);let f=[...m].map(([p,u])=>({address:p,name:u}));return f.sort((p,u)=>L(p.address,p.name).localeCompare(L(u.address,u.name),It)),{found:f,isLoading:s}}function ne({people:t,onOpen:e}){return t.length===0?null:a`
        <h3>${i.people}</h3>
        <ul aria-label=${i.people} onClick=${e}>
            ${t.map(({address:o,name:n})=>a`
                <li key=${o}>
                    <button class="row" onClick=${()=>D(o)}>
                        <${nt} address=${o} name=${n} />
                    </button>
                </li>
            `)}
        </ul>
    `}function Eo({query:t,isLoading:e,onTry:o}){if(e)return a`<${Q} />`;let n=`${ke(yt(t))}@${un(d().address)}`;return a`
        <${K} icon="Search" text=${t?i.nobodyFound:i.typeName}>
            ${jt(n)&&a`
                <button type="button" class="button" onClick=${()=>o(n)}>
                    ${C(i.tryAddress,{address:n})}
                </button>
            `}
        <//>
    `}function br(t,e){let o=d().people.contacts.get().filter(({address:r})=>!e.includes(r));return[...new Set(o.flatMap(({groups:r=[]})=>r))].filter(r=>Ot(r,t.trim())).sort((r,s)=>r.localeCompare(s,It,{numeric:!0})).map(r=>({name:r,people:o.filter(({groups:s})=>s?.includes(r))})).filter(({people:r})=>r.length>1)}function bs({query:t,selected:e,excluded:o,onChange:n}){return br(t,o).map(({name:r,people:s})=>{let c=e.filter(f=>!s.some(({address:p})=>p===f.address)),l=e.length-c.length===s.length,m=s.map(({address:f,name:p})=>({address:f,name:p}));return a`
            <label key="team ${r}" class="row">
                <${st} name=${r} isGroup size="medium" />
                <span class="row-text">
                    <bdi class="name">${C(i.everybodyIn,{name:r})}</bdi>
                    <span class="detail">${C(i.peopleCount,{count:s.length})}</span>
                </span>
                <input type="checkbox" checked=${l} onChange=${()=>n(l?c:[...c,...m])} />
            </label>
        `})}function fe({selected:t,onChange:e,excluded:o=[],suggested:n=[],label:r=i.members,offersTeams:s}){let[c,l]=x(""),{found:m,isLoading:f}=ue(c.trim()),p=n.filter(({address:w,name:y})=>Ot(L(w,y),c.trim())),u=m.filter(w=>!p.some(({address:y})=>y===w.address)),h=[...p,...u].filter(({address:w})=>!o.includes(w)),g=w=>t.some(({address:y})=>y===w.address);function b(w){e(w),l("")}let v=w=>b(g(w)?t.filter(({address:y})=>y!==w.address):[...t,w]);return a`
        <${Ct} label=${i.nameOrUsername} value=${c} onChange=${l} />
        <div class="picker" role="group" aria-label=${r}>
            ${s&&a`<${bs} ...${{query:c,selected:t,excluded:o}} onChange=${b} />`}
            ${h.map(w=>a`
                <label key=${w.address} class="row">
                    <${nt} ...${w} detail=${w.isGroup?i.group:void 0} />
                    <input type="checkbox" checked=${g(w)} onChange=${()=>v(w)} />
                </label>
            `)}
            ${h.length===0&&!(s&&br(c,o).length>0)&&a`<${Eo} query=${c} isLoading=${f} onTry=${l} />`}
        </div>
        <div class="chips">
            ${t.map(w=>a`
                <button type="button" class="chip" onClick=${()=>v(w)}>
                    ${L(w.address,w.name)}
                    <${N} name="X" label=${i.remove} />
                </button>
            `)}
        </div>
    `}var yr=65e3,je=t=>t?{icon:"Video",text:i.videoCall}:{icon:"Phone",text:i.voiceCall};function vr({address:t}){if(!xo(t))return null;let e=[!1,!0].map(n=>{let{icon:r,text:s}=je(n);return{icon:r,label:s,run:()=>So(t,n)}}),o=n=>at(n,i.call,e);return a`
        ${e.map(({icon:n,label:r,run:s})=>a`<${O} icon=${n} label=${r} look="call-kind" onClick=${s} />`)}
        <${O} icon="Phone" label=${i.call} look="call-menu" aria-haspopup="menu" onClick=${o} />
    `}function kr({message:{conversation:t,isOwn:e,time:o},call:n}){let r=n.outcome?0:o+yr-Date.now(),s=J();k(()=>{if(r<=0)return;let h=setTimeout(s,Math.min(r,yr));return()=>clearTimeout(h)});let c=n.outcome??(r>0?"ringing":"missed"),l=!e&&(c==="missed"||c==="busy"),{icon:m,text:f}=je(n.isVideo),p={ringing:"",missed:e?i.noAnswer:i.callMissed,busy:e?i.callBusy:i.callMissed,declined:i.callDeclined,failed:i.callFailed,answered:n.seconds===void 0?i.callAnswered:At(n.seconds)}[c],u=()=>So(t,n.isVideo);return a`
        <div class=${W("call-row",{missed:l})}>
            <${N} name=${l?"PhoneMissed":m} />
            <p>${f} <small>${p}</small></p>
        </div>
        ${c!=="ringing"&&xo(t)&&a`<button class="link" onClick=${u}>${e?i.callAgain:i.callBack}</button>`}
    `}var pe="/me ",Ao={queued:{icon:"Clock",label:"waiting"},sent:{icon:"Check",label:"sent"},delivered:{icon:"CheckCheck",label:"delivered"},read:{icon:"CheckCheck",label:"read"},failed:{icon:"CircleAlert",label:"notSent"},unconfirmed:{icon:"CircleAlert",label:"unconfirmed"}},To=t=>t.isOwn?L(d().address):_(t).name;function de(t){let e=j(t)?.kind;return e&&e!=="audio"?i[e]:t.name}function Gt(t){let{retracted:e,unsupported:o,invitesTo:n,file:r}=t,s=t.text.startsWith(pe)?`${To(t)} ${t.text.slice(pe.length)}`:t.text;return t.pendingChange==="retraction"?{icon:"Ban",text:i.deleting}:e?{icon:"Ban",text:e.by==="moderator"?i.removedByAdmin:i.deleted}:Tt(t)?{icon:"Ban",text:i.youBlocked}:t.call?je(t.call.isVideo):o?{icon:o==="call"?"Phone":"Lock",text:i[o]}:t.acceptsInvitation?{icon:"UserPlus",text:i.invitationAccepted}:n?{icon:"Users",text:i.groupInvitation}:r?{icon:j(r)?.icon??"FileText",text:s||de(r)}:s?{text:s}:{icon:"Info",text:i.unknownContent}}function re({message:t}){$(d().people.blocked);let{icon:e,text:o}=Gt(t);return a`
        ${e&&a`<${N} name=${e} />`}
        <bdi>${o.slice(0,300)}</bdi>
    `}function $e({state:t,detail:e}){let{icon:o,label:n}=Ao[t];return a`<span class="state ${t}"><${N} name=${o} label=${e??i[n]} /></span>`}function Ve(t,{address:e,isGroup:o}){return o?t.length>1?i.severalTyping:C(i.nameTyping,{name:Nt(e,t[0])}):i.typing}function Ke({address:t,name:e,reaction:o}){let{nickname:n,emojis:r=[]}=o??{},s=n?Nt(t,n):L(t,e);return C(i.reacted,{name:s,emoji:r.join("")})}var ys=Wt(()=>U([]));function Mo(t){try{return new URL(t.replace(/^aesgcm:/i,"https:")).host}catch{return t}}function xr(t,e){let o=ys(t),n=Mo(e);return{site:n,isAllowed:$(o).includes(n)||Vt(e),allow:()=>o.set([...new Set([...o.get(),n])])}}var Lo={mayBeOvertaken:!0,separateCaption:!0};function Sr(t){let{retracted:e,unsupported:o,invitesTo:n,file:r,text:s}=t;return!e&&!o&&!n&&!t.acceptsInvitation&&!Tt(t)&&!!(r?r.url:s)}function qe(t,e){let o=t.map(({message:n,caption:r=n})=>({...n,text:r.text,encryption:n.encryption??r.encryption}));I(i.forward,n=>a`<${ks} messages=${o} close=${n} onSent=${e} />`,"tall")}async function vs(t){try{return await t,!0}catch(e){return["unconfirmed","closed"].includes(kt(e))||G(`${i.notForwarded} ${xt(e)}`),!1}}function ks({messages:t,close:e,onSent:o}){let[n]=x([]),[r,s]=x([]),l={suggested:d().conversations.get()?.filter(({address:f})=>!Et(f)&&f.includes("@")),excluded:d().people.blocked.get(),label:i.chats};async function m(){if(r.length===0)throw new it(i.chooseChat);for(let[f,{address:p}]of r.entries()){let u=t.find(({encryption:v})=>v),h=await jn(u??t[0],p);if(!h)return;let g={...Lo,waitUntilStored:!0,...h},b=d().conversation(p);n.push(...t.map(v=>vs(b.forward(v,g)))),s(r.slice(f+1))}e(),o?.(),G(i.forwarding),Promise.all(n).then(f=>f.every(Boolean)&&G(i.forwarded))}return a`
        <${tt} action=${i.send} onSubmit=${m}>
            <${fe} selected=${r} onChange=${s} ...${l} />
            ${t.some(({file:f})=>f)&&a`<small>${i.locationForwarded}</small>`}
        <//>
    `}var ze=U(void 0),Cr=()=>ze.set(void 0);q.subscribe(Cr);rt.subscribe(Cr);function Or({conversation:t,key:e}){import("./bar-LPSFLCMH.js").then(o=>q.get().address===t&&ze.set({keys:[e],loaded:o}),()=>G(i.unreachable))}function Er({timeline:t,children:e}){let o=$(ze);return o?a`<${o.loaded.Bar} keys=${o.keys} timeline=${t} />`:e}function Xe(t){let e=$(ze);return e&&a`<${e.loaded.Box} keys=${e.keys} ...${t} />`}var xs=["👍","❤️","😂","😮","😢","🙏"],Ar=({reactions:t})=>t.filter(({isOwn:e})=>e).map(({emoji:e})=>e);async function Tr(t,e){let o=Ar(t),n=o.includes(e)?o.filter(s=>s!==e):[...o,e],r=n.length>0?await Wn(t):{};r&&await M(d().conversation(t.conversation).setReactions(t,n,r))}function Mr({message:t,close:e}){let o=Ar(t),n=s=>Tr(t,s);function r(s){Fe(s,(c,l)=>{l(),n(c)}),e()}return a`
        <div class="quick-reactions" role="group" aria-label=${i.react} onClick=${e}>
            ${xs.map(s=>a`
                <button role="menuitemcheckbox" aria-checked=${o.includes(s)} onClick=${()=>n(s)}>
                    ${s}
                </button>
            `)}
            <${O} role="menuitem" icon="Plus" label=${i.moreEmoji} onClick=${r} />
        </div>
    `}function Po({message:t,mayReact:e}){return t.reactions.length===0?null:a`
        <div class="reactions">
            ${t.reactions.map(({emoji:o,senders:n,isOwn:r})=>a`
                <button
                    key=${o}
                    aria-pressed=${r}
                    disabled=${!e}
                    title=${Lr(n,t.conversation)}
                    onClick=${()=>Tr(t,o)}
                >
                    <span>${o}</span>
                    <small>${n.length}</small>
                </button>
            `)}
        </div>
    `}function Lr(t,e){let{isGroup:o}=T(e);return t.map(n=>o?Nt(e,n):L(n)).join(", ")}function Pr(t,e){let o=e.map(({emoji:n,senders:r})=>a`
            <li class="row">
                ${n}
                <bdi>${Lr(r,t)}</bdi>
            </li>
        `);I(i.reactions,()=>a`
            <ul>
                ${o}
            </ul>
        `)}function Ir({state:t,readBy:e},o){if(!e||t!=="sent")return{state:t};let n=({address:r,nickname:s})=>e.some(c=>c.address?c.address===r:c.nickname===s);return o.length>0&&o.every(r=>pt(r)||n(r))?{state:"read"}:{state:"delivered",detail:C(i.readByCount,{count:e.length})}}function Rr({conversation:t,readBy:e=[]}){let o=e.map(({address:n,nickname:r})=>a`
        <li class="row">
            <${nt}
                address=${Z(t)?n:void 0}
                name=${r&&Nt(t,r)}
            />
        </li>
    `);I(i.readers,()=>a`<ul>${o}</ul>`)}function Io({isOwn:t,retracted:e,unsupported:o,state:n,file:r,moreFiles:s,text:c}){return t&&!e&&!o&&!s&&n!=="failed"&&(!r||!!(r.url&&c))}function Qe({retracted:t,state:e,ids:o},n){return!t&&e!=="failed"&&!!(n?o.stanza:o.origin??o.id)}function Ss(t){I(i.report,e=>{async function o({reason:n,includesText:r}){await d().people.report(t,n,{includesText:!!r}),e(),G(i.reported)}return a`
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
                <${er} message=${t} />
            <//>
        `})}var Cs=({conversation:t,isOwn:e})=>!T(t).left&&!!(e||ht(t).get()?.mayModerate);async function Os(t){for(let e of t)await(e.isOwn?d().conversation(e.conversation).retract(e):d().groups.moderate(e))}function Ro(t){let[e]=t,o=e.captionOf?`${i.deleteCaptionHint} ${i.deleteHint}`:i.deleteHint;Y(i.deleteForAll,Es(o,e),()=>Os(t))}function Ye(t,e,o,n){let{conversation:r,isOwn:s,retracted:c}=e;if(c)return;let{isGroup:l}=T(r),{file:m=dt(e)[0],hasReactions:f=!0}=n??{},p=o?[e,o]:[e],u=o??e,h=Tt(e)?"":u.text,g=f?p.flatMap(S=>S.reactions):[],b=_(e).address??"",v=!Et(r),y=[v&&Qe(e,l)&&{icon:"Reply",label:i.reply,run:()=>Ge(e)},Sr(e)&&{icon:"Forward",label:i.forward,run:()=>qe([{message:e,caption:o}])},n?{icon:"Search",label:i.showInChat,run:()=>D(r,{...e})}:{icon:"Check",label:i.select,run:()=>Or(e)},g.length>0&&{icon:"Smile",label:i.reactions,run:()=>Pr(r,g)},s&&!!e.readBy&&{icon:"CheckCheck",label:i.readers,run:()=>Rr(e)},h!==""&&{icon:"Copy",label:i.copy,run:()=>Kt(h)},Fn(m)&&{icon:"Image",label:i.copyPhoto,run:()=>Gn(m)},!!m?.url&&{icon:"Download",label:i.download,run:()=>te(m)},v&&Io(u)&&{icon:"Pencil",label:i.edit,run:()=>_e(u)},l&&!s&&b!==""&&{icon:"MessageCircle",label:i.writePrivately,run:()=>D(b)},Cs(e)&&{icon:"Trash2",label:i.delete,isDanger:!0,run:()=>Ro(p)},!s&&{icon:"Flag",label:i.report,isDanger:!0,run:()=>Ss(u)}];at(t,i.messageOptions,y,S=>Te(r)&&Qe(e,l)&&f&&a`<${Mr} message=${e} close=${S} />`)}function Es(t,{conversation:e}){return(T(e).isGroup?Se(e):xe([d().address,e]))?`${t} ${i.keptForAdmins}`:t}function Je(t){let[e,o]=x("");return Pt(()=>{if(!t)return;let n=t.replace(/^aesgcm:/i,"https:").split("#")[0];fetch(n,{method:"HEAD",credentials:"omit"}).then(({status:r})=>[404,410].includes(r)&&o(t),()=>{})},[t]),e===t}var As=t=>new Promise(e=>{let o=t.subscribe(({isLoading:n})=>n||e(o()))}),Ze=class{shown=U(void 0);#t;#e;#s;#n;#o;#r=()=>{};constructor(e,o){this.#t=e,this.#e=e.files,this.#s=o,this.#o=(e.chat??e.files)?.subscribe(()=>this.#c()),this.#c()}async move(e){let o=this.#n=Symbol();try{for(;this.#n===o&&this.#m(e)&&(this.#c(),!!await this.#u(e)););let n=this.#n===o&&this.#l(e);n&&(this.#s={key:n.message.key,url:n.file.url})}finally{this.#n===o&&(this.#n=void 0),this.#c()}}close(){this.#n=void 0,this.#o?.(),this.#r()}#i(e){let o=e?.get().messages.flatMap(c=>this.#t.viewableIn(c).map(l=>({message:c,file:l}))),{key:n,url:r}=this.#s,s=o?.findIndex(c=>c.message.key===n&&c.file.url===r);if(!(!e||!o||s===void 0||s<0))return{...e.get(),all:o,index:s}}#a(){return this.#i(this.#e)??this.#i(this.#t.chat)}#l(e){let o=this.#a();return o?.all[o.index+e]}#m(e){return!!(this.#a()?.[e<0?"hasOlder":"hasNewer"]&&!this.#l(e))}async#u(e){if(this.#e&&this.#i(this.#e))return await(e<0?this.#e.loadOlder():this.#e.loadNewer()),!0;let o=this.#e?.get().isLoading?this.#e:this.#f();if(!o)return!1;await As(o);let{error:n}=o.get();if(n)throw n;return!!this.#i(o)}#f(){let e=this.shown.get();if(!e)return;this.#r();let o=this.#e=this.#t.openFiles(e.message),n=o.subscribe(()=>this.#c());return this.#r=()=>{n(),o.close()},o}#c(){let e=this.#i(this.#t.chat),o=e??this.#i(this.#e),n=r=>!!this.#l(r)||this.#m(r);this.shown.set(o&&{...o.all[o.index],messages:o.messages,hasReactions:!!e,hasPrevious:n(-1),hasNext:n(1),isSeeking:!!this.#n})}};var Ts=4,Ms=50,Ls=t=>d().conversation(t.conversation).timeline({around:t,onlyFiles:!0}),Ps=t=>dt(t).filter(e=>e.url&&Dn(e));function Nr(t,e){gn({label:i.photo,look:"dialog viewer",content:o=>a`<${Is} timelines=${t} first=${e} close=${o} />`})}function Is({timelines:t,first:e,close:o}){let n=z(()=>new Ze({...t,openFiles:Ls,viewableIn:Ps},e),[]),r=$(n.shown),[s,c]=x(1),l=F(null),m=S=>M(n.move(S));if(k(()=>()=>n.close(),[]),k(()=>r?c(1):o(),[r?.message.key,r?.file.url]),k(()=>r&&Ft(r.message.conversation).subscribe(S=>S&&o()),[]),R(window,"keydown",S=>{let E={ArrowLeft:-1,ArrowRight:1}[S.key],P=l.current?.parentElement===[...document.querySelectorAll("dialog")].at(-1);E&&P&&s===1&&!Dr(S)&&m(E)}),!r)return null;let{message:f,file:p,hasPrevious:u,hasNext:h}=r,g=Jt(f,r.messages),{text:b}=g??f,v=j(p)?.kind==="photo",w=S=>Ye(S,f,g,r),y=(S,E)=>({"aria-disabled":!S,onClick:()=>S&&E()});return a`
        <div ref=${l} class="bar">
            <h2 class="row-text">
                <bdi class="name">${_(f).name}</bdi>
                <span class="detail">${Qt(f.time)}, ${Me(f.time)}</span>
            </h2>
            ${r.isSeeking&&a`<${Q} />`}
            <${O} icon="Forward" label=${i.forward} onClick=${()=>qe([{message:f,caption:g}])} />
            <${O} icon="Download" label=${i.download} onClick=${()=>M(te(p))} />
            <${ct} label=${i.messageOptions} onClick=${w} />
            <${O} icon="X" label=${i.close} autofocus onClick=${o} />
        </div>
        <${Ns} key=${p.url} zoom=${s} onZoom=${v?c:void 0} onMove=${m}>
            <${Rs} ...${r} isRequested=${p.url===e.url} />
        <//>
        ${b&&a`<p class="viewer-caption" dir="auto">${b.slice(0,300)}</p>`}
        <div class="bar viewer-tools">
            <${O} icon="ChevronLeft" label=${i.previousPhoto} ...${y(u,()=>m(-1))} />
            <${O} icon="ZoomOut" label=${i.zoomOut} ...${y(s>1,()=>c(s/2))} />
            <${O} icon="ZoomIn" label=${i.zoomIn} ...${y(v&&s<Ts,()=>c(s*2))} />
            <${O} icon="ChevronRight" label=${i.nextPhoto} ...${y(h,()=>m(1))} />
        </div>
    `}var Dr=({target:t})=>t instanceof HTMLVideoElement;function Rs({message:t,file:e,isRequested:o}){let{url:n=""}=e,r=j(e)?.kind==="video",{site:s,isAllowed:c,allow:l}=xr(t.conversation,n),[m,f]=x(o||!(r&&Bt(n))),[p,u]=x(!1),h=()=>u(!0),g=m&&(c||o),b=Yt(g?n:void 0,h),v=Je(p?n:void 0);if(p)return a`<${K} icon="CircleAlert" text=${v?i.fileGone:i.cannotShow} />`;if(!g){let w=()=>{l(),f(!0)};return a`
            <${K} icon=${r?"Video":"Image"} text=${e.name}>
                <button class="button" onClick=${w}>${c?i.play:C(i.loadFrom,{site:s})}</button>
            <//>
        `}return b?r?a`<video src=${b} aria-label=${i.video} controls playsinline preload="metadata" onError=${h} />`:a`<img src=${b} alt=${e.name} draggable=${!1} onError=${h} />`:a`<${Q} />`}function Ns({zoom:t,onZoom:e,onMove:o,children:n}){let r=F(null),s=F(0),c=r.current,l=c&&{x:(c.scrollLeft+c.clientWidth/2)/c.scrollWidth,y:(c.scrollTop+c.clientHeight/2)/c.scrollHeight};k(()=>{let p=r.current;!p||!l||p.scrollTo(l.x*p.scrollWidth-p.clientWidth/2,l.y*p.scrollHeight-p.clientHeight/2)},[t]);function m({pointerType:p,buttons:u,movementX:h,movementY:g}){p==="mouse"&&u===1&&r.current?.scrollBy(-h,-g)}function f(p){let{clientX:u,isPrimary:h}=p;if(Dr(p))return;let g=s.current-u,b=(window.visualViewport?.scale??1)>1.01;h&&t===1&&!b&&Math.abs(g)>Ms&&o(Math.sign(g))}return a`
        <div
            ref=${r}
            class=${W("stage",{zoomed:t>1})}
            style=${{"--zoom":String(t)}}
            role="group"
            aria-label=${i.photo}
            tabindex="0"
            onDblClick=${()=>e?.(t>1?1:2)}
            onPointerDown=${({clientX:p})=>s.current=p}
            onPointerMove=${m}
            onPointerUp=${f}
        >
            ${n}
        </div>
    `}function Br({message:t}){let{key:e,run:o,renamedTo:n}=t;if(o)return a`<${Ds} message=${t} run=${o} />`;let r=n===void 0?a`<${Fr} message=${t} />`:C(i.groupRenamed,{name:n});return a`<p class="day event" data-key=${e}>${r}</p>`}function Ds({message:t,run:e}){let[o,n]=We(t),r=e.every(({event:s})=>s?.type==="joined");return a`
        <div class="day event" data-key=${t.key}>
            <button aria-expanded=${o} onClick=${()=>n(!o)}>
                ${C(r?i.membersJoined:i.memberChanges,{count:e.length})}
                <${N} name="ChevronDown" />
            </button>
            ${o&&e.map(s=>a`<p key=${s.key}><${Fr} message=${s} /></p>`)}
        </div>
    `}function Fr({message:{conversation:t,event:e}}){let{type:o="joined",address:n=""}=e??{},r=H(t).get().find(m=>m.address===n),{value:s}=X(async()=>n?d().people.names([n]):void 0,[n]),c=Z(t)?L(n,s?.get(n)??(r&&et(r))):n,l={joined:i.memberJoined,left:i.memberLeft,removed:i.memberRemoved}[o];return C(l,{name:c||i.somebody})}var Bs={invalid:"noSuchGroup","item-not-found":"noSuchGroup",conflict:"nameTaken","not-authorized":"needsPassword"},he=()=>I(i.newGroup,()=>a`<${Fs} />`,"tall"),Gr=()=>I(i.joinGroup,()=>a`<${Ur} />`);function to(t){let{isGroup:e,left:o}=T(t);e&&!o?D(t):I(i.joinGroup,()=>a`<${Ur} group=${t} />`)}function _r(t){I(i.addMembers,e=>a`<${Gs} group=${t} close=${e} />`,"tall")}function Fs(){let[t,e]=x([]);async function o({name:n}){let r=t.map(({address:s})=>s);await ce(await d().groups.create({name:n.trim(),members:r}))}return a`
        <${tt} action=${i.createGroup} onSubmit=${o}>
            <${ae} label=${i.groupName} />
            <${fe} offersTeams selected=${t} onChange=${e} />
        <//>
    `}function Ur({group:t}){let[e,o]=x(!1);async function n({address:r,nickname:s,password:c}){try{await d().groups.join(yt(r),{nickname:s.trim(),password:c})}catch(l){throw kt(l)==="not-authorized"&&o(!0),l}await ce(yt(r))}return a`
        <${tt} action=${i.join} errors=${Bs} onSubmit=${n}>
            <${St}
                label=${i.groupAddress}
                name="address"
                defaultValue=${t}
                inputmode="email"
                autocapitalize="none"
                autocomplete="off"
                autofocus
            />
            <${ae} label=${i.nameInGroup} name="nickname" defaultValue=${L(d().address)} />
            ${e&&a`<${St} label=${i.password} name="password" type="password" autocomplete="off" />`}
        <//>
    `}function Gs({group:t,close:e}){let[o,n]=x([]),r=$(H(t)).map(({address:m})=>m),s=$(le(t)).messages.flatMap(({event:m})=>m?.address??[]),c=Z(t)?[...new Set(s)].map(m=>({address:m})):[];async function l(){await Promise.all(o.map(({address:m})=>d().groups.invite(t,m))),await ft(t),e(),o.length>0&&G(i.invited)}return a`
        <${tt} action=${i.add} onSubmit=${l}>
            <${fe} offersTeams selected=${o} onChange=${n} suggested=${c} excluded=${r} />
        <//>
    `}var eo=U({});function Hr(t,e){if(j(e)?.kind!=="photo")return;eo.set({...eo.get(),[t]:e});let o=d().unsent.subscribe(n=>{n.length>0||(eo.set({}),o())})}var Wr=t=>$(eo)[t];function jr({photo:t,children:e}){return a`
        <div class="frame" style=${Zt(t)}>
            <img src=${Ht(t.blob)} alt=${t.name} />
            ${e}
        </div>
    `}var No=[1,1.5,2],no=U(1),gt=U(void 0),Mt={current:null};function Vr(t){let e=Mt.current;return e&&gt.get()?.track.url!==t.url&&(e.src=t.url,gt.set({track:t,paused:!0,seconds:0})),e}function Do(t){let e=Vr(t);e?.paused?e.play().catch(console.warn):e?.pause()}function Kr(t,e){let o=Vr(t);o&&(o.currentTime=e),oo()}function _t(){gt.set(void 0),Mt.current?.removeAttribute("src"),Mt.current?.load()}function oo(){let[t,e]=[Mt.current,gt.get()?.track];t&&e&&gt.set({track:e,paused:t.paused,seconds:t.currentTime})}function qr(){let t=$(gt)?.track.origin,e=$(no);return Yt(t?.file.url),k(()=>_t,[]),k(()=>{Mt.current&&(Mt.current.playbackRate=Mt.current.defaultPlaybackRate=e)},[e]),k(()=>t?.timeline.subscribe(({messages:n})=>{n.find(({key:r})=>r===t.message.key)?.retracted&&_t()}),[t]),a`<audio ref=${Mt} class="player" ...${{onPlay:oo,onPause:oo,onTimeUpdate:oo,onEnded:_t,onError:_t}}></audio>`}function ro(){let{track:t,paused:e,seconds:o=0}=$(gt)??{},{address:n}=$(q);if(!t?.origin||t.origin.message.conversation===n)return null;let{message:r,file:s}=t.origin;return a`
        <div class="playback" role="group" aria-label=${i.nowPlaying}>
            <${O} icon=${e?"Play":"Pause"} label=${e?i.play:i.pause} onClick=${()=>Do(t)} />
            <button class="row-text" onClick=${()=>D(r.conversation)}>
                <bdi class="name">${_(r).name}</bdi>
                <span class="detail">${de(s)} · ${At(o)}</span>
            </button>
            <${O} icon="X" label=${i.stopPlaying} onClick=${_t} />
        </div>
    `}function io({onError:t,...e}){let[o,n]=x(0),r=$(gt),{paused:s=!0,seconds:c=0}=r?.track.url===e.url?r:{},l=$(no),m=`${l.toLocaleString(It)}×`,f=()=>no.set(No[No.indexOf(l)+1]??1);k(()=>()=>{!e.origin&&gt.get()?.track.url===e.url&&_t()},[e.url]);let p=({target:h})=>n(Number.isFinite(h.duration)?h.duration:0),u=({target:h})=>Kr(e,h.valueAsNumber);return a`
        <div class="voice" role="group" aria-label=${i.voice}>
            <audio src=${e.url} preload="metadata" onDurationChange=${p} onError=${t}></audio>
            <${O}
                icon=${s?"Play":"Pause"}
                label=${s?i.play:i.pause}
                look="primary"
                onClick=${()=>Do(e)}
            />
            <input type="range" aria-label=${i.position} max=${Math.max(o,c)} step="any" value=${c} onInput=${u} />
            <small>${At(c||o)}</small>
            <button class="chip" aria-label="${i.speed} ${m}" title=${i.speed} onClick=${f}>
                ${m}
            </button>
        </div>
    `}var _s=U(void 0);function zr({file:t,message:e,timeline:o}){let n=Wr(e.key),{name:r,url:s,progress:c=0}=t,l=$(Bt(s)?Ln(s??""):_s),m=t.size??l?.total,[f,p]=x(""),[u,h]=x(!1),{state:g}=$(d().status);k(()=>h(!1),[g,s]);let b=Je(u?s:void 0),v=j(t),w=Zt(t),y=()=>h(!0),S=f===s||Vt(s??"")&&!(Bt(s)&&v?.kind==="video"),E=Yt(v&&S&&!u?s:void 0,y),P=W("file",{frame:w}),V=ut=>a`
        <${N} name=${v?.icon??"FileText"} />
        <span class="row-text">
            <bdi class="name">${de(t)}</bdi>
            <small>${ut}${m&&s?` · ${Ce(m)}`:""}</small>
        </span>
    `;if(!s){let ut=e.state!=="failed"&&a`<progress aria-label=${i.uploading} value=${c}></progress>`;return n?a`<${jr} photo=${n}>${ut}<//>`:a`<div class=${P}>${V(ut||r)}</div>`}if(b)return a`<div class=${P} style=${w}>${V(i.fileGone)}</div>`;let B=Vt(s)?i.download:C(i.loadFrom,{site:Mo(s)}),[mt,ot]=Bt(s)?["button",{onClick:()=>M(te(t))}]:["a",{href:s,download:r,target:"_blank",rel:"noopener noreferrer"}],wo=Bt(s)&&!Vt(s)?i.siteRefuses:i.cannotShow,ye=l?.total&&a`<progress aria-label=${i.loading} max="100" value=${l.percent}></progress>`,bo=()=>a`
        <${mt} class=${P} style=${w} ...${ot}>${V(ye||(u?wo:B))}<//>
    `;if(!v||u)return bo();if(!S)return a`<button class="file" onClick=${()=>p(s)}>${V(B)}</button>`;if(!E)return a`<div class=${P} style=${w}>${V(ye||i.loading)}</div>`;if(!w)return a`${v.kind==="audio"&&bo()}<${io} url=${E} origin=${{message:e,file:t,timeline:o}} onError=${y} />`;if(v.kind==="video"){let ut=({target:gs})=>gs.videoWidth===0&&y();return a`
            <video
                class="frame"
                style=${w}
                src=${E}
                aria-label=${i.video}
                controls
                playsinline
                preload="metadata"
                onLoadedData=${ut}
                onError=${y}
            />
        `}return a`
        <button class="frame" style=${w} onClick=${()=>Nr({chat:o},{key:e.key,url:s})}>
            <img loading="lazy" decoding="async" src=${E} alt=${i.photo} onError=${y} />
        </button>
    `}function so({message:t,caption:e,reply:o,title:n}){let r=o?.replyTo;$(d().people.blocked);let s=t&&dt(t).find(Ie),c=t&&{...t,text:e||t.text},l=r?.isRetracted?i.deleted:r?.text||"…";return a`
        <span class="row-text">
            <bdi class="name">${n||(t?_(t).name:o&&An(o)||i.earlierMessage)}</bdi>
            <span class="detail">${c?a`<${re} message=${c} />`:l}</span>
        </span>
        ${s&&a`<${Pn} loading="lazy" link=${s.url} alt="" />`}
    `}var Us=/[\u2e80-\ud7a3]/g;function Qr(t){return t.split(`
`).map(n=>n.replace(Us,"  ").length).reduce((n,r)=>n+(Math.ceil(r/80)||1),0)>15}var Xr=({time:t})=>new Date(t).toDateString();function Yr(t){let e=[];for(let o=0,n=1;o<t.length;o=n++){let r=t[o];for(;r.event&&t[n]?.event&&Xr(t[n])===Xr(r);)n++;let s=t.slice(o,n);e.push(...s.length<3?s:[{...t[n-1],run:s}])}return e}var Bo=String.raw`[^\s<>"“”„«»‹›\p{Cf}\u3000-\u303f\uff00-\uff20]`,Fo=String.raw`[\p{Script=Latin}\d_-]`,Hs=String.raw`(?:${Fo}{1,63}\.){1,6}(?<ending>[a-z]{2,24})(?!${Fo}|://)`,Ws=new RegExp([String.raw`(?<scheme>https?://|xmpp:|mailto:)${Bo}+`,String.raw`geo:(?<latitude>-?[\d.]+),(?<longitude>-?[\d.]+)${Bo}*`,String.raw`(?<user>[\p{Script=Latin}\w.+-]{1,64}@)?${Hs}(?::\d+)?(?<path>/${Bo}*)?`,`${Fo}+`].join("|"),"giu"),js=/^(com|org|net|edu|gov|info|io|app|dev|eu|at|au|be|br|ca|ch|cn|de|dk|es|fr|it|jp|mx|nl|se|tv|tw|uk)$/,Jr={")":"(","]":"[","}":"{"};function Vs(t){let e=r=>t.split(r).length,o=Object.fromEntries(Object.keys(Jr).map(r=>[r,e(r)-e(Jr[r]??"")])),n=t.length;for(;".,;:!?'’…،؛؟".includes(t[n-1])||o[t[n-1]]-- >0;)n--;return t.slice(0,n)}function Zr(t){let e=[];for(let{0:o,index:n,groups:r={}}of t.matchAll(Ws)){let{scheme:s,latitude:c,longitude:l,user:m,ending:f,path:p}=r;if(!s&&!c&&!f)continue;let u=Vs(o),h=n+u.length,g=b=>e.push({start:n,end:h,url:b,isPlace:!!c});s?u.length>s.length&&g(s.toLowerCase()+u.slice(s.length)):c?g(`https://www.openstreetmap.org/?mlat=${c}&mlon=${l}&zoom=16`):(!/[/@\\.]/.test(t.charAt(n-1))||t.endsWith("..",n))&&(m?g(`mailto:${u}`):(/^www\./i.test(u)||(p?/^[a-z]+$/:js).test(f))&&g(`https://${u}`))}return e}var Ks={"*":"strong",_:"i","~":"s","`":"code"},qs=5,Go=t=>/\s/.test(t),ti=t=>({tag:"span",parts:[{range:[t,t+1]}]});function zs(t,e,o){for(let n=e+2;n<o;n++)if(t[n]===t[e]&&!Go(t[n-1]))return n;return-1}function ei(t,[e,o]){let n=[],r=new Set,s=e;for(let c=e;c<o;c++){let[l,m]=[t[c],t[c+1]??" "],f=Ks[l];if(!f||r.has(l)||Go(m)||m===l||c>e&&!Go(t[c-1]))continue;let p=zs(t,c,o);if(p<0){r.add(l);continue}let u=[c+1,p],h=f==="code"?[{range:u,isLiteral:!0}]:ei(t,u);n.push({range:[s,c]},{tag:f,parts:[ti(c),...h,ti(p)]}),s=p+1,c=p}return[...n,{range:[s,o]}]}function oi(t,e,o=0){let n=[],r=l=>t.slice(...e[l]),s=l=>o<qs&&r(l).startsWith(">"),c=!1;for(let l=0,m=0;l<e.length;l=++m){let f=/^```[^`]*$/.test(r(l))&&l+1<e.length;if(f){do m++;while(m<e.length&&r(m)!=="```");let[p,u]=e[l],g=(u-p>3?[[p+3,u],...e.slice(l+1,m)]:e.slice(l+1,m)).flatMap(b=>[{range:b,isLiteral:!0},`
`]);n.push({tag:"pre",parts:g})}else if(s(l)){for(;m+1<e.length&&s(m+1);)m++;let p=e.slice(l,m+1).map(([u,h])=>[u+(t[u+1]===" "?2:1),h]);n.push({tag:"blockquote",parts:oi(t,p,o+1)})}else{c&&n.push(`
`);for(let p of ei(t,e[l]))n.push(p)}c=!f&&!s(l)}return n}function ni(t,e=0){let o=[];for(let n of t.slice(e).split(`
`))o.push([e,e+n.length]),e+=n.length+1;return oi(t,o)}var Xs=new RegExp("^(?:(?:\\p{RI}{2}|\\p{Extended_Pictographic}(?:\\uFE0F|\\p{Emoji_Modifier}|\\u200D\\p{Extended_Pictographic})*) ?){1,3}$","u"),Qs=/[\u0590-\u08FF\uFB1D-\uFDFF\uFE70-\uFEFC]/;function Ys({url:t,isPlace:e},o){if(!t.startsWith("xmpp:"))return a`<a href=${t} target="_blank" rel="noopener noreferrer">${e?`📍 ${i.place}`:o}</a>`;let n=yt(t);if(!jt(n))return o;function r(s){s.preventDefault(),t.includes("?join")?to(n):D(n)}return a`<a href=${t} onClick=${r}>${o}</a>`}function ri(t){let e=[],o=0;for(let n of Zr(t))e.push(t.slice(o,n.start),Ys(n,t.slice(n.start,n.end))),o=n.end;return[...e,t.slice(o)]}function ii({text:t,mentions:e},[o,n]){let r=[];for(let s of e){if(s.start<o||s.end>n)continue;let c=t.slice(s.start,s.end);r.push(ri(t.slice(o,s.start)),a`<b class="mention">${c}</b>`),o=s.end}return[...r,...ri(t.slice(o,n))]}function si(t,e){return e.flatMap(o=>o===`
`?o:"tag"in o?a`<${o.tag}>${si(t,o.parts)}<//>`:o.isLiteral?t.text.slice(...o.range):ii(t,o.range))}function ai({message:t}){let{text:e,isUnstyled:o}=t,[n,r]=We(t),s=!n&&Qr(e),c=e.startsWith(pe)?pe.length:0,l=o?ii(t,[c,e.length]):si(t,ni(e,c)),m=W("text",{"large-emoji":Xs.test(e),"two-way":Qs.test(e),me:c,folded:s});function f({currentTarget:u}){let h=u.closest("article")?.querySelector("[aria-haspopup]");h instanceof HTMLElement&&h.focus({preventScroll:!0}),r(!0)}return a`
        <div class=${m} dir="auto" onFocusIn=${({target:u})=>s&&u.matches(":focus-visible")&&r(!0)}>${c>0&&a`<b>${To(t)} </b>`}${l}</div>
        ${s&&a`<button class="link" onClick=${f}>${i.readMore}</button>`}
    `}function ci(t){let{message:e,caption:o,original:n,originalCaption:r,isFirst:s,isTabStop:c,isExplainedBelow:l}=t,{timeline:m,isGroup:f,mayWrite:p,mayReact:u,members:h,onShowOriginal:g}=t,{key:b,isOwn:v,replyTo:w,retracted:y,error:S}=e,{name:E,address:P}=_(e),V=f&&s&&!v,[B]=dt(e),mt=!!(e.pendingChange??o?.pendingChange),ot=ut=>Ye(ut,e,o),wo=()=>Ge(e);function ye(ut){Rt()&&!ut.target.closest("a, button, input, video")&&ot(ut)}return z(()=>a`
        <article
            class=${W("message",{own:v,first:s})}
            style=${B&&Zt(B)}
            data-key=${b}
            data-caption=${o?.key}
        >
            <${Xe} messages=${[e]} timeline=${m} />
            ${V&&a`<${st} address=${P} name=${E} size="small" />`}
            <div class="message-body">
                <div class=${W("bubble",{"has-file":B})} onClick=${ye} ...${Ee(ot)}>
                    <bdi class=${V?"author":"unseen"} style=${De(P??E)}>${E}</bdi>
                    <${qn} message=${e} />
                    ${e.isForwarded&&a`<${Zs} state=${e.state} />`}
                    ${w&&a`
                        <button class="quote" onClick=${()=>g(e)}>
                            <${so} message=${n} caption=${r} reply=${e} />
                        </button>
                    `}
                    <${Js} ...${{message:e,caption:o,timeline:m,isExplainedBelow:l}} />
                    <${ta} message=${o??e} members=${h} isPending=${mt} />
                </div>
                <${Qn} parts=${[e,o]} />
                <${Po} message=${e} mayReact=${u} />
                ${o&&a`<${Po} message=${o} mayReact=${u} />`}
                ${S&&a`<${ea} message=${e} />`}
            </div>
            ${!y&&a`
                <div class="message-tools">
                    ${p&&Qe(e,f)&&a`<${O} icon="Reply" label=${i.reply} tabindex="-1" onClick=${wo} />`}
                    <${ct}
                        icon="Ellipsis"
                        label=${i.messageOptions}
                        tabindex=${c?0:-1}
                        onClick=${ot}
                    />
                </div>
            `}
        </article>
    `,[e,o,n,r,B,f,s,c,l,p,u,h,E])}function Js({message:t,caption:e,timeline:o,isExplainedBelow:n}){let{retracted:r,unsupported:s,invitesTo:c,file:l,text:m}=t;if($(d().people.blocked),t.call)return a`<${kr} message=${t} call=${t.call} />`;let f=c&&a`<p><button class="link" onClick=${()=>to(c)}>${i.openGroup}</button></p>`;if(r||s||t.acceptsInvitation||Tt(t)||!(l||m)){let p=s==="call"?i.callHint:r?.reason;return a`
            <span class="notice">
                <${re} message=${t} />
                ${p&&a`<small>${p}</small>`}
                ${s==="encrypted"&&!n&&a`<${Kn} message=${t} />`}
            </span>
            ${f}
        `}return a`
        ${dt(t).map(p=>a`<${zr} file=${p} message=${t} timeline=${o} />`)}
        ${[t,e].map(p=>p?.text&&a`<${ai} message=${p} />`)}
        ${f}
    `}function Zs({state:t}){if(t==="failed"||t==="unconfirmed")return null;let e=t==="queued"?i.forwarding:i.forwarded;return a`<small class="forwarded"><${N} name="Forward" />${e}</small>`}function ta({message:t,members:e,isPending:o}){let{isEdited:n,isOwn:r,retracted:s,time:c}=t,l=o?{state:"queued"}:r&&!s&&Ir(t,e);return a`
        <span class="stamp">
            ${n&&!s&&a`<span>${i.edited}</span>`}
            <${Xn} message=${t} />
            <time>${Me(c)}</time>
            ${l&&a`<${$e} ...${l} />`}
        </span>
    `}function ea({message:t}){let e=d().conversation(t.conversation),o={failed:i.notSent,unconfirmed:i.unconfirmed},n=async()=>await Hn(t)&&e.retry(t);return a`
        <div class="failure" role="alert">
            <p>
                <b>${o[t.state]??i.changeFailed}</b>
                <br />
                ${xt(t.error)}
            </p>
            ${!t.error?.isFileGone&&a`<button class="link" onClick=${()=>M(n())}>${i.retry}</button>`}
            <button class="link" onClick=${()=>M(e.discard(t))}>${i.discard}</button>
        </div>
    `}var oa=3e5,na=1e3,ra=100,ia=1.9,sa=1.2;function _o(t,{isOwn:e,nickname:o,sender:n,time:r}){return!t||Ae(t)||Dt(t.time)!==Dt(r)?!1:t.isOwn===e&&(e||t.nickname===o&&t.sender===n)&&r-t.time<oa}function li(t){if(!t?.file||t.text||t.replyTo||t.error||t.isForwarded||!t.encryption&&ee(t.conversation))return!1;let{file:e}=t;return dt(t).length===1&&(e.url?Ie(e):j(e)?.kind==="photo")}function mi(t,e,o){let[n,r]=[t[e-1],t[e]];return li(r)&&li(n)&&_o(n,r)&&r.key!==o}function aa(t){let e=[],o=1/0;for(let n of t)o>=ia&&(e.push([]),o=0),e[e.length-1].push(n),o+=Bn(n.file);return o<sa?[...e.slice(0,-2),e.slice(-2).flat()]:e}function ui(t,e){if(!e||e.error&&!t.error||!t.retracted&&!!e.encryption!=!!t.encryption)return;let o=t.retracted&&e.retracted?.by===t.retracted.by&&e.time-t.time<na;return e.captionOf===t.key||o&&_o(t,e)?e:void 0}function Ap(t,e){let o=new Map;for(let[n,r]of t.entries()){let s=ui(r,t[n+1]);s&&!mi(t,n,e)&&o.set(r.key,s)}return o}function fi(t,{start:e,end:o},n,r){let s=p=>mi(t,p,n),c=e;for(;c>e-ra&&s(c);)c--;let l=t.slice(c,o).filter(p=>!p.retracted&&!Ae(p)).at(-1);function m(p,u,h,g){let b=p.replyTo?.key&&t.find(({key:v})=>v===p.replyTo?.key);return a`
            <${ci}
                key=${p.key}
                originalCaption=${b&&Jt(b,t)?.text}
                isExplainedBelow=${Vn(p,g)}
                isTabStop=${(h??p)===l}
                ...${{message:p,caption:h,original:b,isFirst:u,...r}}
            />
        `}let f=[];for(let p=c,u=c+1;p<o;p=u++){let[h,g]=[t[p-1],t[p]],{key:b,time:v,isOwn:w}=g;for(;u<o&&s(u);)u++;let y=t.slice(p,u),S=y.length===1?ui(g,t[u]):void 0;S&&u++,(!h||Dt(h.time)!==Dt(v))&&f.push(a`<h3 key="day ${b}" class="day">${Qt(v)}</h3>`);let E=b===n||S?.key===n;E&&f.push(a`<h3 key="unread" class="unread-line">${i.unreadMessages}</h3>`);let P=E||!_o(h,g);Ae(g)?f.push(a`<${Br} key=${b} message=${g} />`):y.length===1?f.push(m(g,P,S,t[u])):f.push(a`
                <div key="album ${b}" class=${W("album",{own:w,first:P})}>
                    <${Xe} messages=${y} timeline=${r.timeline} />
                    ${r.isGroup&&P&&!w&&a`<${ca} message=${g} />`}
                    ${aa(y).map(V=>a`<div class="album-row">${V.map(B=>m(B,!1))}</div>`)}
                </div>
            `)}return f}function ca({message:t}){let{name:e,address:o}=_(t);return a`
        <${st} address=${o} name=${e} size="small" />
        <bdi class="author" style=${De(o??e)} aria-hidden="true">${e}</bdi>
    `}var la=/[\x88ˆ]%\0[\x04\r]\0\0\0\x01|%[\x88ˆ][\x04\r]\0\x01\0\0\0/,ma=/GPSLatitude|ISO6709|CMT4II\*|freeGPS |[+-]\d\d\.\d{3,}[+-]\d{3}\.\d{3,}([+-][\d.]+)?\//,ua=/\.(7z|rar|tar\.\w+|tgz)$/i,fa=/PK\x01\x02[^]{42}[^\0]{1,1000}?\.(dng|hei[cf]|jpe?g|mov|mp4)/i,Uo=4e6,pa=100;async function pi(t){for(let e=0;e<t.size;e+=Uo){let o=await ve(t,e,e+Uo+pa);if(la.test(o)||ma.test(o))return!0}return!1}async function di(t){return ua.test(t.name)?!0:await ve(t,0,2)==="PK"&&fa.test(await ve(t,-Uo))}var Ho=/\.(avif|bmp|gif|hei[cf]|jfif|jpe?g|png|webp)$/i,da=/Exif|eXIf|EXIF|exif|adobe\.xmp|Raw profile|Photoshop 3\.0/,$a=/^.PNG[^]*acTL|^RIFF[^]*ANIM/,$i=3e6,ha=1e6,Wo=t=>Ho.test(t.name)||t.type==="image/jpeg",jo=async t=>da.test(await t.text());async function ao(t){let e=sn(new Uint8Array(await t.arrayBuffer()));if(!e)throw new Error("The format is unknown.");return new Blob([e],{type:t.type})}function ga(t){let{data:e}=t.getImageData(0,0,t.canvas.width,t.canvas.height);for(let o=3;o<e.length;o+=4)if(e[o]<255)return!0;return!1}async function wa(t,e){let o=Math.min(1,Math.sqrt($i/(t.width*t.height))),[n,r]=[t.width,t.height].map(f=>Math.max(1,Math.round(f*o))),s=Rn(n,r);s.drawImage(t,0,0,n,r);let c=e.type!=="image/jpeg"&&ga(s),l=await Nn(s,c?"image/png":"image/jpeg");return{name:l.type===e.type&&Ho.test(e.name)?e.name:e.name.replace(Ho,"")+(c?".png":".jpg"),blob:l,width:n,height:r}}async function hi(t){let e=await In(t),o={name:t.name,blob:t,width:e.width,height:e.height},n=await t.slice(0,256).text(),r=$a.test(n),s=e.width*e.height<=$i&&t.size<=ha,c=/\.(gif|jpe?g|png|webp)$/i.test(t.name);if(n.startsWith("GIF8"))return o;if(r&&n.startsWith("RIFF"))return{...o,blob:await ao(t)};if((r||s)&&c&&!await jo(t))return o;try{return{...await wa(e,t),original:o}}catch{return{...o,blob:await ao(t),original:o}}}var ba=3e3,vt=Wt(()=>U({files:[],preparations:0,wantsOriginals:!1,refusals:[]}));function wt(t,e){let o=vt(t);o.set({...o.get(),...e(o.get())})}var ge=(t,e)=>wt(t,({files:o})=>({files:[...o,e]}));function gi(t){let{files:e,wantsOriginals:o}=vt(t).get();return wt(t,()=>({files:[],wantsOriginals:!1,refusals:[]})),e.map(n=>o&&n.original?{...n.original,warning:"locationKept"}:n)}async function ya(t){let e=Object.assign(document.createElement("video"),{preload:"metadata",src:URL.createObjectURL(t)});return await new Promise(o=>{e.onloadedmetadata=e.onerror=o,setTimeout(o,ba)}),URL.revokeObjectURL(e.src),{width:e.videoWidth,height:e.videoHeight}}async function va(t){try{return await hi(t)}catch{let e={name:t.name,blob:t};return await jo(t)?ao(t).then(o=>({...e,blob:o,original:e}),()=>({...e,warning:"locationKept"})):e}}async function ka(t){let e=j(t)?.kind==="video"&&await ya(t),o={name:t.name,blob:t,...e};if(await di(t))return{...o,warning:"locationInside"};try{let n=await an(t);return n===t?o:{...o,blob:n,original:o}}catch{return{...o,warning:"locationKept"}}}async function xa(t){let e=d().maxFileBytes()??1/0;function o({size:r}){if(r>0&&r<=e)return;let s=r>0?i.fileTooLarge:i.fileEmpty;throw new it(C(s,{name:t.name,size:Ce(e)}))}Wo(t)||o(t);let n=await(Wo(t)?va(t):ka(t));return o(n.blob),!n.warning&&await pi(n.blob)&&(n.warning="locationKept"),n}async function co(t,e,o=[]){let n=r=>wt(t,({refusals:s})=>({refusals:[...s,r]}));wt(t,({preparations:r})=>({preparations:r+1,refusals:[]}));for(let r of e){let{name:s}=r;try{o.includes(s)?n(C(i.isFolder,{name:s})):ge(t,await xa(r))}catch(c){let l=c instanceof it;n(l?c.message:C(i.fileUnreadable,{name:s}))}}wt(t,({preparations:r})=>({preparations:r-1}))}var Vo=U(!1);function wi(){let t=()=>Vo.set(!1);Vo.set(!0),d().reconnect(),d().ping().then(t,t)}function Ko(){let{state:t}=$(d().status);return $(Vo)||t==="offline"}function lo(){let t=Ko();return a`
        <div class="connection" role="status">
            ${t&&a`
                <div class="note warning">
                    <${N} name="WifiOff" />
                    <p>${i.offline}</p>
                    <button class="link" onClick=${d().reconnect}>${i.reconnect}</button>
                </div>
            `}
        </div>
    `}var we=new URLSearchParams(location.hash.slice(1));function bi(){navigator.serviceWorker?.register("share-worker.js",{scope:"share"}).catch(console.warn)}function Jp(){matchMedia("(display-mode: standalone)").matches||we.has("share")?bi():addEventListener("appinstalled",bi)}async function yi(){let t=we.get("invitation"),e=we.get("group")??"",o=we.has("share");we=new URLSearchParams;let n=o||await globalThis.caches?.has("share").catch(()=>!1);try{t?(await import("./received-invitation-EPIH46Z6.js")).showReceivedInvitation({uri:t,group:e}):n&&await(await import("./received-share-RQ7DX6TU.js")).showReceivedShare()}catch{G(i.unreachable)}}function vi(t){return new Promise((e,o)=>{let n=()=>o(new it(""));I(i.captcha,r=>a`<${Sa} picture=${t} onAnswer=${e} onGone=${n} close=${r} />`)})}function Sa({picture:t,onAnswer:e,onGone:o,close:n}){let r=Ht(t);k(()=>o,[]);async function s({answer:c}){e(c.trim()),n()}return a`
        <${tt} action=${i.createAccount} onCancel=${n} onSubmit=${s}>
            <img src=${r} alt=${i.captcha} />
            <${St} label=${i.captchaAnswer} name="answer" autocomplete="off" autocapitalize="none" autofocus />
        <//>
    `}var Ca={invalid:"wrongLogin","not-authorized":"wrongLogin","host-unknown":"wrongLogin","account-disabled":"accountDisabled","temporary-auth-failure":"loginLater","policy-violation":"loginLater"},Oa={conflict:"nameTaken",invalid:"badUsername","jid-malformed":"badUsername","not-acceptable":"weakPassword"};async function Ea(t,e){let o=!1,n=r=>(o=!0,vi(r));try{await cn({url:pn,address:t,password:e,solveCaptcha:n})}catch(r){throw o&&kt(r)==="not-acceptable"?new it(i.captchaRefused):r}}function ki(){let[t,e]=x(!1),o=$(mr),n=z(dr,[]),{domain:r,registration:s,sign_in:c}=fn;async function l({name:m,username:f,password:p}){let u=f.includes("@")?f.trim():`${t?f.trim():ke(f)}@${r}`;t&&await Ea(u,p),await $r(u,p),m?.trim()&&await M(d().people.setProfile({name:m.trim()}))}return a`
        <main class="login">
            <div class="login-card">
                <img src="icon.svg" alt="" width="64" height="64" />
                <h1>${r??i.title}</h1>
                ${(o||n)&&a`<p class="note" role="status">${i.loginEnded}</p>`}
                ${c&&a`<a class="button primary" href=${c}>${i.signIn}</a>`}
                <${tt}
                    key=${t}
                    action=${t?i.createAccount:i.logIn}
                    errors=${t?Oa:Ca}
                    onSubmit=${l}
                >
                    ${t&&a`<${ae} label=${i.yourName} autocomplete="name" required=${!1} />`}
                    <${St}
                        label=${i.username}
                        name="username"
                        autocomplete="username"
                        autocapitalize="none"
                        defaultValue=${o}
                    />
                    <${Aa} isNew=${t} />
                    <${Ta} />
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
    `}function Aa({isNew:t}){let[e,o]=x(!1);return a`
        <div class="password">
            <${St}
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
    `}function Ta(){let t=({target:e})=>pr(e.checked);return a`
        <div class="trust">
            <input id="trust" type="checkbox" aria-describedby="trust-hint" defaultChecked=${fr()} onChange=${t} />
            <label for="trust">${i.trusted}</label>
            <small id="trust-hint">${i.trustedHint}</small>
        </div>
    `}var Ma="textarea, select, input:not([type=checkbox], [type=radio], [type=range])",La="video, .voice *";function Pa({key:t,ctrlKey:e,altKey:o,metaKey:n},r){return n||e&&!o?t==="v":t===" "?!r:[...t].length===1||["Backspace","Dead","Process"].includes(t)}function xi(t){let e=F(!0);R(window,"pointerdown",()=>e.current=!1),R(window,"keydown",o=>{if(!(o instanceof KeyboardEvent)||!(o.target instanceof Element)||((o.key==="Tab"||o.key.startsWith("Arrow"))&&(e.current=!0),o.target.matches(Ma)||document.querySelector("dialog[open]")))return;let n=e.current||o.target.matches(La);!o.defaultPrevented&&Pa(o,n)&&t.current?.focus()})}function Si({key:t,currentTarget:e,target:o}){if(t!=="Tab")return;let n=c=>c?.closest("[data-key]"),r=n(o)??n(e.querySelector('[data-key] [tabindex="0"]')),s=[...e.querySelectorAll("[data-key]")].filter(c=>c!==r);for(let c of s)c.setAttribute("inert","");setTimeout(()=>s.forEach(c=>c.removeAttribute("inert")))}function Ci(t){k(()=>()=>t.setTyping(!1),[]);function e(o){t.setDraft(o).catch(console.warn),t.setTyping(o!=="")}return[$(t.draft),e]}var Ia=2;function Oi({address:t}){let[e,o]=x(!1);function n(r,s){if(o(!1),!s?.files.length)return;r.preventDefault();let l=[...s.items].map(m=>m.webkitGetAsEntry()).flatMap(m=>m?.isDirectory?m.name:[]);co(t,[...s.files],l)}return R(window,"paste",r=>{let{clipboardData:s}=r;s?.getData("text/html")&&s.getData("text/plain")||n(r,s)}),R(window,"drop",r=>n(r,r.dataTransfer)),R(window,"dragleave",r=>r.relatedTarget||o(!1)),R(window,"dragover",r=>{r.dataTransfer?.types.includes("Files")&&(r.preventDefault(),o(!0))}),e&&a`<div class="drop-target"><${K} icon="Paperclip" text=${i.dropHere} /></div>`}function Ra({file:t}){let e=Ht(t.blob),o=j(t);return o?.kind==="photo"?a`<img src=${e} alt=${t.name} />`:o?.kind==="voice"?a`<${io} url=${e} />`:a`
        <${N} name=${o?.icon??"FileText"} />
        <small class="name">${t.name}</small>
    `}function Na({files:t}){let e=t.flatMap(({name:r,warning:s})=>s?C(i[s],{name:r}):[]),o=e.length,n=o>Ia?C(i.locationsKept,{count:o}):e.join(" ");return n&&a`<div class="note warning" role="alert"><p>${n}</p></div>`}function Ei({address:t}){let{files:e,preparations:o,wantsOriginals:n,refusals:r}=$(vt(t)),s=c=>wt(t,()=>c);return a`
        ${r.length>0&&a`
            <div class="note warning" role="alert">
                <p>${r.join(" ")}</p>
                <${O} icon="X" label=${i.close} onClick=${()=>s({refusals:[]})} />
            </div>
        `}
        <${Na} files=${e} />
        ${e.length+o>0&&a`
            <div class="tray">
                <ul aria-label=${i.attachments}>
                    ${e.map(c=>a`
                        <li key=${c} class=${j(c)?.kind==="voice"?"recorded":""}>
                            <${Ra} file=${c} />
                            <${O}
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
    `}var Da=6;function qo(t,e){let o=me(e),n=H(e).get().map(c=>({member:c,name:o(c)??et(c)})).sort((c,l)=>l.name.length-c.name.length),r=[],s=0;for(let{index:c}of t.matchAll(/\B@/g)){let l=t.slice(c+1),m=g=>l.startsWith(g)&&!/\w/.test(l.charAt(g.length)),f=n.find(({name:g})=>m(g));if(!f||c<s)continue;let{member:p,name:u}=f;s=c+1+u.length;let h=T(e).isPublic&&p.nickname?void 0:p.address;r.push({address:h,nickname:p.nickname,start:c,end:s})}return r}function Ai(t,e,o){let[n,r]=x(0),[s,c]=x(!1),l=e.match(/\B@[^\s@]*$/)?.[0]??"";k(()=>{r(0),c(!1)},[l]);let m=l&&!s?H(t).get():[];if(m.length===0)return;let f=me(t),p=b=>`${et(b)} ${f(b)??""}`,u=m.filter(b=>!pt(b)&&Ot(p(b),l.slice(1))).slice(0,Da);if(u.length===0)return;let h=b=>o(`@${f(b)??et(b)} `,l.length),g=()=>h(u[n]??u[0]);return{attributes:{"aria-controls":"mentions","aria-activedescendant":`mention-${n}`},keys:{ArrowDown:()=>r((n+1)%u.length),ArrowUp:()=>r((n+u.length-1)%u.length),Enter:g,Tab:g,Escape:()=>c(!0)},list:a`
            <div id="mentions" class="mentions" role="listbox" aria-label=${i.members}>
                ${u.map((b,v)=>a`
                    <div
                        id="mention-${v}"
                        class="row"
                        role="option"
                        aria-selected=${v===n}
                        onClick=${()=>h(b)}
                    >
                        <${nt} address=${b.address} name=${et(b)} detail=${f(b)??""} />
                    </div>
                `)}
            </div>
        `}}var Ti="audio/mp4;codecs=mp4a.40.2";async function Ba(t){let o=(await new OfflineAudioContext(1,1,16e3).decodeAudioData(await t.arrayBuffer())).getChannelData(0),n=new Uint8Array(44+o.length*2),r=new DataView(n.buffer),s=(m,f)=>m+(f<<16),c=["fmt ",16,s(1,1),16e3,16e3*2,s(2,16)];return["RIFF",n.length-8,"WAVE",...c,"data",o.length*2].forEach((m,f)=>{typeof m=="string"?n.set(new TextEncoder().encode(m),f*4):r.setUint32(f*4,m,!0)}),o.forEach((m,f)=>{r.setInt16(44+f*2,Math.max(-1,Math.min(1,m))*32767,!0)}),new Blob([n],{type:"audio/wav"})}async function Fa(t,e){if(e)return{name:"voice-message.m4a",blob:t.slice(0,t.size,"audio/mp4")};try{return{name:"voice-message.wav",blob:await Ba(t)}}catch{return{name:`voice-message.${t.type.includes("ogg")?"ogg":t.type.includes("mp4")?"m4a":"weba"}`,blob:t}}}async function Mi(){let t=MediaRecorder.isTypeSupported(Ti),e=await navigator.mediaDevices.getUserMedia({audio:!0}),o=()=>e.getTracks().forEach(m=>m.stop()),n;try{n=new MediaRecorder(e,t?{mimeType:Ti}:{}),n.start()}catch(m){throw o(),m}let r=[];n.ondataavailable=({data:m})=>r.push(m);let s=new Promise(m=>n.onstop=m);function c(){n.state!=="inactive"&&n.stop(),o()}async function l(){c(),await s;let m=new Blob(r,{type:r[0]?.type});return m.size>0?Fa(m,t):void 0}return{stop:c,finish:l}}var Ga=900;function Li({address:t,onSend:e,onClose:o}){let n=z(Mi,[]),{value:r,error:s}=X(()=>n,[]),[c,l]=x(0),m=F(null),f=F("keep");async function p({stop:g,finish:b}){if(f.current==="discard")return g();wt(t,({preparations:w})=>({preparations:w+1}));let v=await b();wt(t,({preparations:w})=>({preparations:w-1})),v&&ge(t,v),v&&f.current==="send"&&e()}let u=g=>()=>{f.current=g,o()};k(()=>()=>{n.then(p,console.warn)},[]),k(()=>{s&&G(i.noMicrophone),(s||c>=Ga)&&o()},[s,c]),k(()=>{if(!r)return;m.current?.querySelectorAll("button")[2].focus();let g=Date.now(),b=setInterval(()=>l(Math.round((Date.now()-g)/1e3)),1e3);return()=>clearInterval(b)},[r]);let h=!r;return a`
        <div ref=${m} class="composer-row">
            <div class="composer-box">
                <${O} icon="Trash2" label=${i.discard} onClick=${u("discard")} />
                <p class="recording" role="timer">
                    ${r?`${i.recording} ${At(c)}`:i.loading}
                </p>
                <${O} icon="Square" label=${i.stopRecording} disabled=${h} onClick=${u("keep")} />
            </div>
            <${O}
                icon="SendHorizontal"
                label=${i.send}
                look="primary"
                disabled=${h}
                onClick=${u("send")}
            />
        </div>
    `}function Pi({address:t,text:e,placeholder:o,field:n,keys:r,onChange:s}){let c=Ai(t,e.slice(0,n.current?.selectionStart),m),l=J();function m(u,h=0){let g=n.current;g&&(g.setRangeText(u,g.selectionStart-h,g.selectionEnd,"end"),g.focus(),s(g.value))}function f(u){let g=(c?.keys??r)[u.key];!g||u.shiftKey||dn(u)||(u.preventDefault(),g())}let p=u=>Fe(u,h=>m(h),n.current);return a`
        ${c?.list}
        <${O} icon="Smile" label=${i.emoji} onClick=${p} />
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
    `}function _a(t){let{groups:e}=d();T(t).isGroup&&e.invitations.get().some(({group:n})=>n===t)&&e.join(t).catch(console.warn)}function Ua({address:t,timeline:e,onShowNewest:o}){let n=d().conversation(t),r=Ft(t),s=$(r),[c,l]=Ci(n),m=s?.kind==="edit",f=s?.text??c,p=m?w=>r.set({...s,text:w}):l,u=f.trim();async function h(w){let{attachment:y}=w,S=n.send(w,{...Lo,keepsMetadata:!0}).then(E=>y&&Hr(E,y));await M(S)||(w.text&&l(w.text),y&&ge(t,y))}function g(){let w=gi(t).map(y=>({attachment:y}));u&&w.push({...w.pop(),text:u,mentions:qo(u,t)}),w.length!==0&&(w[0].replyTo=s?.message,f&&l(""),r.set(void 0),o(),w.forEach(h),_a(t))}async function b(w){if(!u&&!w.file)return Ro([w]);let y=qo(u,t),S=()=>n.edit(w,u,y.length>0?{mentions:y}:{});(u===w.text||await M(S()))&&r.set(void 0)}async function v(){let{files:w,preparations:y}=vt(t).get();if(y>0||!(u||m||w.length>0))return;let S=Un(t,e.get().messages);S&&!await S||await(m?b(s.message):g())}return{intent:s,isEdit:m,text:f,setText:p,submit:v}}function Ii(t){let{address:e,timeline:o}=t,{intent:n,isEdit:r,text:s,setText:c,submit:l}=Ua(t),{files:m,preparations:f}=$(vt(e)),{messages:p}=$(o),[u,h]=x(!1),g=F(null),b=F(l);b.current=l,xi(g);let v=()=>Ft(e).set(void 0);qt(!!n,v,{ignoresBack:!0}),qt(u,()=>h(!1),{ignoresBack:!0});let w=n&&(p.find(({key:ot})=>ot===n.message.key)??n.message);k(()=>{w?.retracted&&v()},[w]),k(()=>{(n||!Rt())&&g.current?.focus()},[n?.kind,n?.message,m,u]);function y(){let ot=p.filter(Io).at(-1);ot&&_e(ot)}let S=ot=>co(e,ot),E=!s.trim()&&m.length===0&&f===0&&!r,P={Enter:!Rt()&&l,ArrowUp:E&&!n&&y};_n();let V=m.length>0?i.caption:i[ee(e)?"encrypted":"message"],B=a`
        <div class="composer-row">
            <div class="composer-box">
                <${Pi} onChange=${c} ...${{address:e,text:s,placeholder:V,field:g,keys:P}} />
                <${Yn} address=${e} />
                ${!r&&a`<${hn} icon="Paperclip" label=${i.attach} multiple onFiles=${S} />`}
            </div>
            ${E?a`<${O} icon="Mic" label=${i.record} look="primary" onClick=${()=>h(!0)} />`:a`<${Ha} isEdit=${r} disabled=${f>0} onClick=${l} />`}
        </div>
    `,mt={address:e,onSend:()=>b.current(),onClose:()=>h(!1)};return a`
        <div class="composer">
            <${Jn} address=${e} messages=${p} />
            ${n&&a`<${Wa} kind=${n.kind} message=${w} messages=${p} onCancel=${v} />`}
            <${Ei} address=${e} />
            ${u?a`<${Li} ...${mt} />`:B}
        </div>
        <${Oi} address=${e} />
    `}function Ha({isEdit:t,...e}){return a`
        <${O}
            icon=${t?"Check":"SendHorizontal"}
            label=${t?i.save:i.send}
            look="primary"
            onMouseDown=${o=>o.preventDefault()}
            ...${e}
        />
    `}function Wa({kind:t,message:e,messages:o,onCancel:n}){let r={message:e,caption:Jt(e,o)?.text,title:t==="edit"&&i.editMessage};return a`
        <div class="intent">
            <${N} name=${t==="edit"?"Pencil":"Reply"} label=${i[t]} />
            <div class="quote"><${so} ...${r} /></div>
            <${O} icon="X" label=${i.cancel} onClick=${n} />
        </div>
    `}function zo(t){import("./gallery-ODXTGBM4.js").then(({showGallery:e})=>e(t),()=>G(i.unreachable))}function mo({address:t}){return a`<${A} icon="Image" label=${i.gallery} onClick=${()=>zo(t)} />`}var Lt=U(!1);async function Ri(){Lt.set(await d().people.mayInvite())}function Ut(t){import("./new-invitation-HQG2OCP6.js").then(({showNewInvitation:e})=>e(t),()=>G(i.unreachable))}function Ni({group:t,isPublic:e}){let[o,n]=e?[i.makePrivate,i.makePrivateHint]:[i.makePublic,i.makePublicHint];return a`<${A} icon=${e?"Lock":"Users"} label=${o} onClick=${()=>Y(o,n,()=>d().groups.setPublic(t,!e))} />`}function Di({group:t,isChannel:e}){let[o,n]=e?[i.endChannel,i.endChannelHint]:[i.makeChannel,i.makeChannelHint];async function r(){await d().groups.setChannel(t,!e),await ft(t)}return a`<${A} icon=${e?"Mic":"MicOff"} label=${o} onClick=${()=>Y(o,n,r)} />`}function Bi({group:t}){let[e,o]=x(0),{value:n}=X(()=>d().groups.isHistoryHidden(t),[t,e]);if(n===void 0)return null;let[r,s]=n?[i.showHistory,i.showHistoryHint]:[i.hideHistory,i.hideHistoryHint];async function c(){await d().groups.setHistoryHidden(t,!n),o(e+1)}return a`<${A} icon=${n?"Eye":"EyeOff"} label=${r} onClick=${()=>Y(r,s,c)} />`}var Xo=t=>q.get().address===t&&zt();function uo(t){I(i.leaveGroup,e=>a`<${ja} summary=${t} close=${e} />`)}function Fi({address:t,name:e}){Y(i.deleteGroup,C(i.deleteGroupHint,{name:L(t,e)}),async()=>{await d().groups.delete(t),Xo(t)})}function ja({summary:t,close:e}){let{address:o,name:n,isPublic:r}=t;X(()=>ft(o),[]);let s=$(ht(o))?.isLastOwner,c=$(H(o)).filter(u=>!pt(u)),l=c.filter(({assignableRoles:u})=>s&&u.includes("owner"));l.sort((u,h)=>Number(Xt(h))-Number(Xt(u)));let m=me(o),f=u=>m(u)?`${et(u)} (${u.address})`:et(u);async function p({successor:u}){u&&await d().groups.setRole(o,u,"owner"),await d().groups.leave(o),e(),Xo(o)}if(s&&c.length===0&&!r){let u=()=>d().groups.delete(o).then(e).then(()=>Xo(o));return a`
            <${tt} action=${i.deleteGroup} isDanger onCancel=${e} onSubmit=${u}>
                <p>${i.onlyMember} ${C(i.deleteGroupHint,{name:L(o,n)})}</p>
            <//>
        `}return a`
        <${tt} action=${i.leaveGroup} isDanger onCancel=${e} onSubmit=${p}>
            <p>${C(i.leaveHint,{name:L(o,n)})} ${!r&&i.leavePrivateHint}</p>
            ${l.length>0&&a`
                <label class="field">
                    ${i.nextOwner}
                    <select name="successor">
                        ${l.map(u=>a`<option value=${u.address}>${f(u)}</option>`)}
                    </select>
                </label>
            `}
        <//>
    `}var Gi=t=>I(i.groupInfo,()=>a`<${za} group=${t} />`,"drawer");function Va(t,e){let{groups:o}=d(),{address:n="",nickname:r="",isMuted:s,assignableRoles:c,mayBeMuted:l}=e,m=et(e),f=()=>ft(t),p=g=>c.includes(g),u=g=>()=>o.setRole(t,n,g).then(f),h=T(t).isPublic?"banned":"none";return[{icon:"MessageCircle",label:i.sendMessage,run:()=>D(n||`${t}/${r}`)},p("admin")&&{icon:"Shield",label:i.makeAdmin,run:u("admin")},p("member")&&Xt(e)&&{icon:"Shield",label:i.dismissAdmin,run:u("member")},p("owner")&&{icon:"Crown",label:i.makeOwner,run:()=>Y(i.makeOwner,C(i.makeOwnerHint,{name:m}),u("owner"))},l&&{icon:s?"Mic":"MicOff",label:s?i.allowWriting:i.muteMember,run:()=>o.setMuted(t,e,!s).then(f)},p(h)&&{icon:"UserMinus",label:i.removeMember,isDanger:!0,run:()=>Y(i.removeMember,C(i.removeMemberHint,{name:m}),u(h))}]}function Ka({group:t,member:e}){let o=et(e),n=C(i.optionsFor,{name:o}),r=s=>at(s,n,Va(t,e));return a`
        <li class="row">
            <${nt} address=${e.address} name=${o} detail=${pt(e)?i.you:e.address} />
            ${e.isMuted&&a`<${N} name="MicOff" label=${i.muted} />`}
            ${Xt(e)&&a`<span class="chip">${e.role==="owner"?i.owner:i.admin}</span>`}
            ${!pt(e)&&a`<${ct} label=${n} onClick=${r} />`}
        </li>
    `}function Qo({group:t}){let e=$(ht(t))?.mayInvite,o=$(Lt)?a`<${A} icon="Link" label=${i.inviteByLink} onClick=${()=>Ut(t)} />`:a`<small class="search-note">${i.noLinks}</small>`;return a`
        ${e&&a`<${A} icon="UserPlus" label=${i.addMembers} onClick=${()=>_r(t)} />`}
        ${e&&Z(t)&&o}
    `}function qa({group:t}){let e=$(H(t)),o=!$(ht(t))?.isForEverybody&&e.length>0,{error:n,isLoading:r}=X(()=>ft(t),[t]);return a`
        <div class="section">
            <h3>${i.members}${o&&` (${e.length})`}</h3>
            <${Qo} group=${t} />
            ${n&&a`<p class="problem" role="alert">${xt(n)}</p>`}
            ${r&&e.length===0&&a`<${Q} />`}
            <ul aria-label=${i.members}>
                ${e.map(s=>a`<${Ka} key=${s.address??s.nickname} group=${t} member=${s} />`)}
            </ul>
        </div>
    `}function za({group:t}){$(d().conversations);let e=T(t),o=$(ht(t)),n=o?.mayEdit&&!e.left,r=n&&!o?.isForEverybody,s=e.isPublic?i.publicGroup:i.privateGroup,c=()=>Fi(e);async function l(m){await d().groups.setProfile(t,m),await Sn(t)}return a`
        <${Be} address=${t} name=${e.name} isGroup onName=${n&&l} onPicture=${n&&l} />
        ${!e.left&&a`
            ${!Z(t)&&a`<small class="search-note">${i.remoteGroup} ${e.isPublic?i.remotePublic:i.remotePrivate}</small>`}
            <div class="section"><${mo} address=${t} /></div>
            <${qa} group=${t} />
            <div class="section">
                <h3>${o?.isForEverybody?i.channelForEverybody:s}</h3>
                ${r&&a`<${Ni} group=${t} isPublic=${e.isPublic} />`}
                ${r&&Z(t)&&a`<${Di} group=${t} isChannel=${o?.isChannel} />`}
                ${r&&!e.isPublic&&Z(t)&&a`<${Bi} group=${t} />`}
                <${A} icon="Copy" label=${i.copyAddress} onClick=${()=>Kt(t)} />
                <${A} icon="LogOut" label=${i.leaveGroup} isDanger onClick=${()=>uo(e)} />
                ${o?.mayDelete&&a`
                    <${A} icon="Trash2" label=${i.deleteGroup} isDanger onClick=${c} />
                `}
            </div>
        `}
    `}var Xa=36e5,Qa=[{count:1,unit:"hour",hours:1},{count:8,unit:"hour",hours:8},{count:1,unit:"week",hours:168}],_i=t=>t?C(i.mutedUntil,{time:Mn(t)}):i.muted,fo=({summary:t})=>t.muted&&a`<${N} name="BellOff" label=${_i(t.mutedUntil)} />`;function Ya(t){I(i.mute,e=>{function o(r){let s=r&&Date.now()+r*Xa;e(),M(d().conversation(t).setFlags({muted:!0,mutedUntil:s}),_i(s))}let n=Qa.map(({count:r,unit:s,hours:c})=>{let l=r.toLocaleString(It,{style:"unit",unit:s,unitDisplay:"long"});return a`<${A} icon="Clock" label=${l} onClick=${()=>o(c)} />`});return a`
            <p>${i.muteHint}</p>
            <div class="choices">
                ${n}
                <${A} icon="BellOff" label=${i.muteAlways} onClick=${()=>o()} />
            </div>
        `})}function Ui({address:t,muted:e,mentionsOnly:o,isGroup:n,left:r}){let s=d().conversation(t);async function c(){await s.setFlags({mentionsOnly:!o}),o?G(i.allMessagesHint):G(ee(t)?i.mentionsEncrypted:i.mentionsOnlyHint)}return[e?{icon:"Bell",label:i.unmute,run:()=>s.setFlags({muted:!1})}:{icon:"BellOff",label:i.mute,run:()=>Ya(t)},n&&!r&&!e&&{icon:o?"Bell":"AtSign",label:o?i.allMessages:i.mentionsOnly,run:c}]}function po(t){let{address:e,name:o,pinned:n,archived:r,markedUnread:s,unread:c,latest:l,isGroup:m,left:f}=t,p=d().conversation(e),u=()=>q.get().address===e&&zt();async function h(){l&&p.markRead(l,{includesUnreadable:!0}),s&&await p.setFlags({markedUnread:!1})}function g(){return u(),p.setFlags({markedUnread:!0})}function b(){let y=C(i.deleteChatHint,{name:L(e,o)}),E=(m?Se(e):xe([d().address]))?`${y} ${i.keptForAdmins}`:y,P=l;Y(i.deleteChat,E,async()=>{let V=T(e).latest,B=V&&V.key!==P?.key&&V.time>=(P?.time??0);try{if(!B)return await p.delete().then(u)}catch(mt){if(kt(mt)!=="conflict")throw mt}throw P=T(e).latest,new it(i.chatChanged)})}let v=c>0||s?{icon:"CheckCheck",label:i.markRead,run:h}:{icon:"MessageSquareDot",label:i.markUnread,run:g},w=mn(e)&&(!!l||m);return[w&&{icon:n?"PinOff":"Pin",label:n?i.unpin:i.pin,run:()=>p.setFlags({pinned:!n})},...Ui(t),w&&{icon:r?"ArchiveRestore":"Archive",label:r?i.unarchive:i.archive,run:()=>p.setFlags({archived:!r}).then(()=>r||u())},w&&v,m&&!f&&{icon:"LogOut",label:i.leaveGroup,isDanger:!0,run:()=>uo(t)},w&&{icon:"Trash2",label:i.deleteChat,isDanger:!0,run:b}]}var Ja=20;function Za(t){let{state:e}=$(d().status),o=t.flatMap(({address:n,isGroup:r,latest:s})=>r&&Z(n)&&s?.sender&&!s.isOwn?s.sender:[]);Pt(()=>{if(e!=="online")return;let n=()=>On(o).catch(console.warn);return n(),d().people.onProfile(r=>o.includes(r)&&n())},[e,o.join()])}function be({chats:t,label:e=i.chats,onOpen:o}){let{address:n}=$(q),[r,s]=x(Ja);Pt(()=>s(1/0),[]),Za(t);let c=t.slice(0,r);return a`
        <ul aria-label=${e} onClick=${o}>
            ${c.map(l=>a`<${tc} key=${l.address} summary=${l} isOpen=${l.address===n} />`)}
        </ul>
    `}function tc({summary:t,isOpen:e}){let{address:o,isGroup:n,latest:r,muted:s,pinned:c,unread:l,markedUnread:m,unsentState:f}=t,p=s||t.mentionsOnly,u=$t(o,t.name),h=C(i.optionsFor,{name:u}),g=v=>at(v,h,po(t));return z(()=>a`
        <li class=${W("chat-row",{unread:l||m,muted:p})}>
            <button class="row" aria-current=${e} onClick=${()=>D(o)} ...${Ee(g)}>
                <${st} address=${o} name=${u} isGroup=${n} />
                <span class="row-text">
                    <span class="line">
                        <bdi class="name">${u}</bdi>
                        ${r&&a`<time>${Le(r.time)}</time>`}
                    </span>
                    <span class="line">
                        <span class="detail"><${oc} summary=${t} isOpen=${e} /></span>
                        ${f&&a`<${$e} state=${f} />`}
                        <${fo} summary=${t} />
                        ${c&&a`<${N} name="Pin" label=${i.pinned} />`}
                        ${t.mentioned&&a`<${ec} />`}
                        ${(l>0||m)&&a`<${Yo} count=${m?0:l} />`}
                    </span>
                </span>
            </button>
            <${ct} icon="ChevronDown" label=${h} onClick=${g} />
        </li>
    `,[t,e,u,Dt(Date.now())])}function Yo({count:t}){let e=t>99?"99+":t||"";return a`<span class="badge" role="img" aria-label=${C(i.unreadCount,{count:e}).trim()}>${e}</span>`}function ec(){return a`<span class="badge mentioned"><${N} name="AtSign" label=${i.mentioned} /></span>`}function oc({summary:t,isOpen:e}){let{address:o,latest:n,isGroup:r,left:s,reaction:c}=t,l=d().conversation(o),m=$(l.typing),[f]=$(vt(o)).files,p=$(l.draft)||f&&(j(f)?.kind==="voice"?i.voice:f.name);return $(H(o)),$(Cn(n?.sender??"")),s?t.isGone?i.groupGone:i.notMember:m.length>0?a`<em>${Ve(m,{address:o,isGroup:r})}</em>`:p&&!e?a`
            <em>${i.draft}</em>
            ${` ${p}`}
        `:n?c&&!t.unread?Ke(t):a`
        ${n.isOwn&&!n.pendingChange&&!["sent",t.unsentState].includes(n.state)&&a`<${$e} state=${n.state} />`}
        ${(r||n.isOwn)&&a`
            <bdi>${_(n).name}</bdi>
            ${": "}
        `}
        <${re} message=${n} />
    `:i.noMessages}var Hi=18;function Wi(t){let e=[...t];return e.length<=Hi?t:`…${e.slice(-Hi).join("").replace(/^\S*\s(?=\S)/,"")}`}function ji(t,e){let o=yo(e).match(/[\p{L}\p{M}\p{N}]+/u)?.[0];if(!o)return;let n="",r=[];for(let{0:m,index:f}of t.matchAll(/./gsu))for(n+=yo(m);r.length<n.length;)r.push(f);let s=[...n.matchAll(new RegExp(o,"g"))].map(({index:m})=>m),c=s.find(m=>!/[\p{L}\p{N}]/u.test(n[m-1]??""))??s[0];if(c===void 0)return;let l=r[c+o.length-1];return{start:r[c],end:r.find(m=>m>l)??t.length}}var Jo=new Map;rt.subscribe(()=>Jo.clear());function Vi(t,e){let o=()=>({conversation:e,onDevice:e?tr(e):!1}),n=async()=>t?d().searchInPages(t,o()):void 0,[r,s]=x(0);k(()=>d().onRetraction(()=>s(m=>m+1)),[]);let{value:c,...l}=X(n,[t,r],Oo);return{first:c,...l}}var Ki=({address:t,isGroup:e})=>e&&!Z(t);function qi({query:t,onOpen:e}){let o=$(d().conversations)??[],{found:n,isLoading:r}=ue(t),s=Vi(t),c=o.filter(({address:m,name:f})=>m===t||Ot(L(m,f),t)),l=n.filter(m=>!c.some(({address:f})=>f===m.address));return a`
        ${c.length>0&&a`
            <h3>${i.chats}</h3>
            <${be} chats=${c} onOpen=${e} />
        `}
        <${ne} people=${l} onOpen=${e} />
        <${Xi} query=${t} ...${s} hasOthers=${r||c.length+l.length>0} />
        <${vo} />
        ${o.some(Ki)&&a`<small class="search-note">${i.remoteNotSearched}</small>`}
    `}var zi=t=>I(i.searchChat,()=>a`<${nc} address=${t} />`,"drawer");function nc({address:t}){let[e,o]=x(Jo.get(t)??""),n=Vi(e.trim(),t);return k(()=>{Jo.set(t,e)},[e]),a`
        <${Ct} label=${i.search} value=${e} onChange=${o} autofocus />
        <div class="picker">
            ${Ki(T(t))?a`<small class="search-note">${i.remoteGroup} ${i.searchedHere}</small>`:a`<${vo} address=${t} />`}
            ${e.trim()&&a`<${Xi} query=${e.trim()} ...${n} isOneChat />`}
        </div>
    `}function Xi({query:t,first:e,isLoading:o,error:n,hasOthers:r,isOneChat:s}){return o?a`<${Q} />`:n?a`<${K} icon="CircleAlert" text=${xt(n)} />`:e&&a`<${rc} key=${e} ...${{query:t,first:e,hasOthers:r,isOneChat:s}} />`}function rc({query:t,first:e,hasOthers:o,isOneChat:n}){let[{messages:r,loadOlder:s},c]=x(e),[l,m]=x(!1);async function f(){l||!s||(m(!0),await M(s().then(c)),m(!1))}let p=s?i.nothingFoundYet:i.nothingFound;return a`
        ${r.length>0?a`
            <h3>${i.messages}</h3>
            <ul aria-label=${i.messages}>
                ${r.map(u=>a`<${sc} ...${{message:u,query:t,isOneChat:n}} />`)}
            </ul>
        `:!o&&a`<${K} icon="Search" text=${p}><small>${i.matchesBeginnings}</small><//>`}
        ${s&&a`
            <div class="search-older">
                <button class="button" aria-disabled=${l} onClick=${f}>
                    ${l&&a`<span class="spinner"></span>`}${i.searchOlder}
                </button>
            </div>
        `}
    `}function ic(t,e){let o=Gt(t).text;for(let n of[o,t.file?.name??""]){let r=ji(n,e);if(r)return a`
            ${Wi(n.slice(0,r.start))}
            <mark>${n.slice(r.start,r.end)}</mark>
            ${n.slice(r.end)}
        `}return o}function sc({message:t,query:e,isOneChat:o}){let{address:n,isGroup:r,name:s}=T(t.conversation),c=$t(n,s),l=_(t),m=o?l:{address:n,name:c,isGroup:r},f=z(()=>ic(t,e),[t,e]);return a`
        <li>
            <button class="row" onClick=${()=>D(n,{...t})}>
                <${st} ...${m} size="medium" />
                <span class="row-text">
                    <span class="line">
                        <bdi class="name">${m.name}</bdi>
                        <time>${Le(t.time)}</time>
                    </span>
                    <span class="detail">
                        ${!o&&(r||t.isOwn)&&`${l.name}: `} ${f}
                    </span>
                </span>
            </button>
        </li>
    `}var Qi=t=>I(i.contactInfo,()=>a`<${ac} address=${t} />`,"drawer");function Zo(t){Y(i.block,C(i.blockHint,{name:L(t)}),()=>d().people.block(t))}function ac({address:t}){let{people:e}=d(),o=$(e.contacts).find(l=>l.address===t),n=$(e.blocked).includes(t),r=({name:l})=>e.add(t,l),s=()=>M(e.add(t),i.requestSent),c=()=>Y(i.removeContact,i.removeContactHint,()=>e.remove(t));return a`
        <${Be} address=${t} name=${o?.name||T(t).name} onName=${o&&r} />
        <div class="section">
            <${mo} address=${t} />
            <${A} icon="Copy" label=${i.copyAddress} onClick=${()=>Kt(t)} />
            ${o?a`<${A} icon="UserMinus" label=${i.removeContact} onClick=${c} />`:a`<${A} icon="UserPlus" label=${i.addContact} onClick=${s} />`}
            ${n?a`<${A} icon="Ban" label=${i.unblock} onClick=${()=>M(Pe(t))} />`:a`<${A} icon="Ban" label=${i.block} isDanger onClick=${()=>Zo(t)} />`}
        </div>
    `}var Yi=12;function cc({address:t,isGroup:e,left:o}){let n=$(d().conversation(t).typing),r=$(H(t)),s=$(d().people.contacts).find(f=>f.address===t),c=$(d().people.blocked).includes(t),l=$(ht(t)),m=Ko();if(!d().conversations.get())return"";if(n.length>0)return Ve(n,{address:t,isGroup:e});if(l?.isForEverybody&&!o)return i.channelForEverybody;if(e){let f=r.filter(p=>!pt(p));return o||f.length===0?i.group:[...f.slice(0,Yi).map(et),f.length>Yi?"…":i.you].join(", ")}return s?m||c||s.presence==="offline"?"":i[s.presence]:t}function Ji({summary:t}){let{address:e,isGroup:o}=t,n=d().conversations.get()?t.name:i.title,r=o?i.groupInfo:i.contactInfo,s=()=>o?Gi(e):Qi(e);function c(l){let m=!o&&!d().people.blocked.get().includes(e);at(l,i.chatOptions,[{icon:"Info",label:r,run:s},{icon:"Image",label:i.gallery,run:()=>zo(e)},Zn(e),...po(t),m&&{icon:"Ban",label:i.block,isDanger:!0,run:()=>Zo(e)}])}return a`
        <div class="bar chat-header">
            <${O} icon="ArrowLeft" label=${i.back} look="back" onClick=${zt} />
            <h2>
                <button class="row" title=${r} onClick=${s}>
                    <${nt} address=${e} name=${n} isGroup=${o} detail=${cc(t)} />
                </button>
            </h2>
            <${fo} summary=${t} />
            <${vr} address=${e} />
            <${O} icon="Search" label=${i.searchChat} onClick=${()=>zi(e)} />
            <${ct} label=${i.chatOptions} onClick=${c} />
        </div>
    `}function Zi(t,e,o,n){let{start:r,end:s}=o.beforeDrawing(e),{isAtEnd:c}=o,[l,m]=x("idle"),[f,p]=x(""),u=J(),h=async()=>m("idle");function g(y){l==="idle"&&(m("loading"),y().then(h,()=>m("failed")))}function b(){let y=o.nearEdges();y.top&&r===0&&e.hasOlder?g(t.loadOlder):y.bottom&&s===e.messages.length&&e.hasNewer&&g(t.loadNewer);let S=e.messages.slice(r,s).find(({key:E})=>E===o.topKey);p(S?Qt(S.time):""),o.isAtEnd!==c&&u(),n()}function v(){o.measure();let y=o.nearEdges();y.top&&r>0||y.bottom&&s<e.messages.length?u():b()}let w=F(()=>{});return w.current=()=>{o.restore(),b()},se(h),k(()=>w.current()),k(()=>{let y=o.element.current,S=new ResizeObserver(()=>w.current());return y&&[y,...y.children].forEach(E=>S.observe(E)),()=>S.disconnect()},[]),{start:r,end:s,day:f,onScroll:v,retry:h,hasFailed:l==="failed"}}var lc=500,mc={messages:[],isLoading:!0,hasOlder:!1,hasNewer:!1};function uc(t){let e=J();R(window,"focus",e),R(window,"blur",e),R(document,"visibilitychange",e);let o=wn(),n=$(d().status).state==="online",r=!$(d().isListCurrent)&&n;return!document.hidden&&!o&&!r&&(t||document.hasFocus())}function fc({address:t,markedUnread:e}){let o=d().conversation(t),n=F({timer:0,message:void 0}).current;function r(){clearTimeout(n.timer),n.message&&rt.get()&&o.markRead(n.message),n.message=void 0}return k(()=>(e&&o.setFlags({markedUnread:!1}).catch(console.warn),r),[]),R(document,"visibilitychange",r),({message:s,isNewest:c})=>{n.message||Ne(t).catch(console.warn),n.message=s,clearTimeout(n.timer),c?r():n.timer=setTimeout(r,lc)}}function ts({timeline:t,scroller:e,unread:o},n,r){let s=J(),[c,l]=x(!1),m=$(d().status).state,f=uc(o.isOpening),p=fc(n);e.measure();let{isFollowing:u,anchorKey:h}=e,b={isAttentive:f,isFollowing:u,mayLoad:m==="online"&&!c,topKey:h},{needs:v,target:w,goesToEnd:y}=o.update(r,n,b);w&&e.goTo(w,!1),y&&e.goToEnd();async function S(){if(v==="oldestKey"){let P=await d().conversation(n.address).firstUnread();return o.oldestKey=P?.key??"",s()}await t.loadOlder(),l(t.get()===r)}k(()=>l(!1),[m]),k(()=>{v&&S().catch(()=>l(!0))},[v,v==="older"&&r]);function E(){let P=f&&o.see(e.bottomKey,e.anchorKey);P&&p(P)}return{state:v&&o.isOpening&&u?mc:r,markSeen:E}}function es({address:t}){let[e,o]=x("");function n(r){r.conversation===t&&o(`${_(r).name}: ${Gt(r).text}`)}return k(()=>d().onMessage(n),[t]),Pt(()=>{let r=setTimeout(()=>o(""),2e3);return()=>clearTimeout(r)},[e]),a`<div class="unseen" aria-live="polite">${e}</div>`}var pc=20,dc=Oe(".select input, .message:not(:has(.select)) [aria-haspopup], .event button");async function $c(t,e){for(let o=0;o<pc;o++){let n=t.get().messages.find(r=>r.key===e.key)?.replyTo?.key;if(n)return n;await t.loadOlder()}throw new it(i.originalMissing)}function hc(t,e){let o=$(t),n=()=>o.messages.filter(({ids:r})=>!r.stanza);return z(()=>e&&o.error?{...o,messages:n(),hasOlder:!1}:o,[o,e])}function ns({summary:t,place:e,onShowNewest:o}){let{timeline:n,scroller:r,unread:s}=e,c=J(),l=hc(n,t.left);if(e.destination&&!l.isLoading){let B=gc(l.messages,e.destination);e.unfolded.add(B),u(B),e.destination=void 0}let m=ts(e,t,l);e.seeksMention&&!s.isOpening&&(e.seeksMention=!1,g());let f=z(()=>({...m.state,messages:Yr(m.state.messages)}),[m.state]),p=Zi(n,f,r,m.markSeen);function u(B){s.hold(),r.goTo(B,!0)}function h(){if(!s.isLineBelow(r.bottomKey))return o();r.goTo(s.line,!1),c()}function g(){let B=d().conversation(t.address),mt=s.unseen.find(ot=>B.mentionsUser(ot));return mt?(s.release(),r.goTo(mt.key,!0),!0):!1}function b(){f.hasNewer?gr(t.address):g()?c():h()}let v=F(null);function w(){for(let B of v.current?.getAnimations()??[])B.currentTime=0;p.onScroll()}let y=z(()=>B=>{M($c(n,B).then(u)).then(c)},[]),{address:S,isGroup:E}=t,P=H(S).get(),V={timeline:n,isGroup:E,mayWrite:!Et(S),mayReact:Te(S),members:P,onShowOriginal:y};return a`
        <div class=${W("history",{"of-group":E})}>
            <div
                ref=${r.element}
                class="log"
                role="log"
                aria-live="off"
                aria-label=${i.messages}
                tabindex="0"
                onScroll=${w}
                onKeyDown=${dc}
            >
                <div class="log-content">
                    ${f.hasOlder&&a`<${os} ...${p} />`}
                    <${wc} state=${f} summary=${t} />
                    ${fi(f.messages,p,s.line,V)}
                    ${P.length===1&&!t.left&&a`
                        <div class="first-steps"><${Qo} group=${S} /></div>
                    `}
                    ${f.hasNewer&&a`<${os} ...${p} />`}
                </div>
            </div>
            ${p.day&&a`<p ref=${v} class="day floating" aria-hidden="true">${p.day}</p>`}
            ${(!r.isAtEnd||s.isHeld&&t.unread>0)&&a`
                ${t.mentioned&&a`
                    <div class="to-mention">
                        <${O} icon="AtSign" label=${i.toMention} onClick=${b} />
                    </div>
                `}
                <div class="to-newest">
                    ${t.unread>0&&a`<${Yo} count=${t.unread} />`}
                    <${O} icon="ChevronDown" label=${i.toNewest} onClick=${h} />
                </div>
            `}
        </div>
    `}function gc(t,e){let o=t.filter(({time:r})=>r<=e.time).reverse();return(t.find(({key:r})=>r===e.key)??o.find(({text:r})=>r===e.text)??o[0])?.key??e.key}function os({hasFailed:t,retry:e}){return a`
        <div class="edge">
            ${t?a`<button class="button" onClick=${e}>${i.loadMore}</button>`:a`<${Q} />`}
        </div>
    `}function wc({state:{isLoading:t,error:e,messages:o},summary:{left:n,isGone:r}}){let s=$(d().status).state==="offline";return r?null:t?s?a`<${K} icon="WifiOff" text=${i.historyOffline} />`:a`<${Q} />`:e?a`<${K} icon="Info" text=${n?i.membersOnly:i.noHistory} />`:o.length===0&&a`<${K} icon="MessageCircle" text=${i.sayHello} />`}var bc=1e3;function yc({address:t,isGroup:e,left:o}){let{state:n}=$(d().status);$(H(t)),k(()=>{if(!e||o||n!=="online")return;let r=0,s=()=>{r=0,ft(t).catch(console.warn)};s();let c=m=>{(m===t||H(t).get().some(p=>p.address===m))&&(r||=setTimeout(s,bc))},l=[d().groups.onMembers(c),d().people.onProfile(c)];return()=>{for(let m of l)m();clearTimeout(r)}},[e,o,n])}function vc(){let t=F(null),e=F(document.activeElement).current;return k(()=>(t.current?.contains(document.activeElement)||t.current?.focus(),()=>{!q.get().address&&e instanceof HTMLButtonElement&&e.focus({preventScroll:!0})}),[]),t}function rs({summary:t,around:e}){let{address:o}=t,n=wr(o,e),{timeline:r,scroller:s}=n;$(d().people.blocked);let c=J(),l=vc();yc(t);function m(){if(r.get().hasNewer)return oe(o),D(o);n.unread.release(),s.goToEnd(),c()}let f=Et(o),p={timeline:r,onShowNewest:m};return a`
        <section ref=${l} class="chat" tabindex="-1" aria-label=${$t(o,t.name)} onKeyDown=${Si}>
            <${Er} timeline=${r}><${Ji} summary=${t} /><//>
            <${lo} />
            <${ro} />
            <${ns} key=${n} summary=${t} place=${n} onShowNewest=${m} />
            ${f?a`<${kc} summary=${t} obstacle=${f} />`:a`<${Ii} address=${o} ...${p} />`}
            <${es} address=${o} />
        </section>
    `}function kc({summary:{address:t,mayRejoin:e},obstacle:o}){let n=(r,s)=>a`<button class="button" onClick=${()=>M(s(t))}>${r}</button>`;return a`
        <div class="read-only">
            <p role="status">${i[o]}</p>
            ${o==="youBlocked"&&n(i.unblock,Pe)}
            ${o==="notMember"&&e&&n(i.rejoin,r=>d().groups.join(r))}
        </div>
    `}var tn=()=>I(i.newChat,()=>a`<${xc} />`,"tall");function xc(){let[t,e]=x(""),{found:o,isLoading:n}=ue(t.trim()),r=$(Lt);return a`
        <${Ct} label=${i.nameOrUsername} value=${t} onChange=${e} autofocus=${!Rt()} />
        <div class="picker">
            ${!t&&a`
                <${A} icon="Users" label=${i.newGroup} onClick=${he} />
                <${A} icon="AtSign" label=${i.joinGroup} onClick=${Gr} />
                ${r&&a`<${A} icon="UserPlus" label=${i.invite} onClick=${()=>Ut()} />`}
            `}
            <${ne} people=${o} />
            ${t&&o.length===0&&a`<${Eo} query=${t} isLoading=${n} onTry=${D} />`}
        </div>
    `}function $o(){return a`
        <div class="first-steps">
            <${A} icon="Search" label=${i.findPerson} onClick=${tn} />
            <${A} icon="Users" label=${i.newGroup} onClick=${he} />
            ${$(Lt)&&a`<${A} icon="UserPlus" label=${i.invite} onClick=${()=>Ut()} />`}
        </div>
    `}var en="eiderSilent";var Sc=[[660,0],[990,.09]],is=.25,bt,on=-1/0,ie=()=>localStorage.getItem(en)===null;function ss(){ie()?localStorage.setItem(en,"true"):localStorage.removeItem(en),ho(),nn()}function ho(){bt||!ie()||!globalThis.AudioContext||(bt=new AudioContext,bt.resume().then(as,console.warn))}function as(){performance.now()-on>=2e3/2&&bt?.suspend().catch(console.warn)}function nn(){if(!(!bt||!ie()||performance.now()-on<2e3)){on=performance.now(),bt.resume().catch(console.warn);for(let[t,e]of Sc){let o=bt.currentTime+e,n=new OscillatorNode(bt,{frequency:t}),r=new GainNode(bt);r.gain.setValueAtTime(.12,o),r.gain.exponentialRampToValueAtTime(.001,o+is),n.connect(r).connect(bt.destination),n.start(o),n.stop(o+is)}setTimeout(as,2e3)}}function cs(){let{groups:t,people:e}=d(),o=$(t.invitations),n=$(e.requests);return o.length+n.length===0?null:a`
        <ul aria-label=${i.requests}>
            ${o.map(r=>a`<${Cc} key=${r.group} ...${r} />`)}
            ${n.map(r=>a`
                <li key=${r} class="request">
                    <div class="row"><${nt} address=${r} detail=${C(i.wantsContact,{address:r})} /></div>
                    <${ls}
                        accept=${()=>e.add(r).then(()=>D(r))}
                        decline=${()=>e.remove(r)}
                    />
                </li>
            `)}
        </ul>
    `}function Cc({group:t,name:e=i.group,from:o}){let{groups:n}=d(),r=C(i.invitedBy,{name:$t(o)});return a`
        <li class="request">
            <div class="row"><${nt} name=${e} detail=${r} isGroup /></div>
            <${ls}
                accept=${()=>n.join(t).then(()=>ce(t))}
                decline=${()=>n.leave(t)}
            />
        </li>
    `}function ls({accept:t,decline:e}){return a`
        <div class="buttons">
            <button class="button" onClick=${()=>M(e())}>${i.decline}</button>
            <button class="button primary" onClick=${()=>M(t())}>${i.accept}</button>
        </div>
    `}var Oc=8,Ec=20,Ac=Oe("input, button.row");function Tc(t){at(t,i.menu,[{icon:"Users",label:i.newGroup,run:he},Lt.get()&&{icon:"UserPlus",label:i.invite,run:Ut},{icon:"Smile",label:i.profile,run:ko},{icon:ie()?"BellOff":"Bell",label:ie()?i.soundOff:i.soundOn,run:ss},{icon:"KeyRound",label:i.account,run:()=>open(ir(),"_blank","noopener")},{icon:"LogOut",label:i.logOut,isDanger:!0,run:sr}])}function ms(){let[t,e]=x(""),{address:o}=d();return qt(t!=="",()=>e("")),a`
        <section class="sidebar" aria-label=${i.chats} onKeyDown=${Ac}>
            <div class="bar">
                <button class="icon-button" aria-label=${i.profile} title=${i.profile} onClick=${ko}>
                    <${st} address=${o} name=${$t(o)} size="small" />
                </button>
                <h2>${i.chats}</h2>
                <${O} icon="SquarePen" label=${i.newChat} onClick=${tn} />
                <${ct} label=${i.menu} onClick=${Tc} />
            </div>
            <${Ct} label=${i.search} value=${t} onChange=${e} />
            <${lo} />
            <${ro} />
            <${zn} />
            <div class="sidebar-content">
                ${t.trim()?a`<${qi} query=${t.trim()} onOpen=${()=>e("")} />`:a`<${Mc} />`}
            </div>
            <${rr} isDismissible />
        </section>
    `}function Mc(){let[t,e]=x(!1),o=$(d().conversations),n=$(d().groups.invitations),r=o?.filter(f=>f.archived)??[];if(k(()=>e(!1),[r.length===0]),qt(t,()=>e(!1)),!o)return a`<${Pc} />`;if(t)return a`
            <${A} icon="ArrowLeft" label=${i.allChats} onClick=${()=>e(!1)} />
            <h3>${i.archived}</h3>
            <${be} chats=${r} label=${i.archived} />
        `;let s=r.flatMap(({unsentState:f})=>f??[]),c=s.find(f=>f!=="queued")??s[0],l=n.map(({group:f})=>f),m=o.filter(f=>!f.archived&&!(f.left&&l.includes(f.address)));return a`
        ${r.length>0&&a`
            <${A}
                icon="Archive"
                label="${i.archived} (${r.length})${c?` · ${i[Ao[c].label]}`:""}"
                onClick=${()=>e(!0)}
            />
        `}
        <${cs} />
        <${be} chats=${m} />
        ${o.length<Oc&&a`<${Lc} conversations=${o} />`}
    `}function Lc({conversations:t}){let e=$(d().people.contacts);if(e.length+t.length===0)return a`<${K} icon="MessageCircle" text=${i.noChats}><${$o} /><//>`;let o=e.filter(n=>!t.some(({address:r})=>r===n.address));return a`<${ne} people=${o.slice(0,Ec)} />`}function Pc(){return a`
        <div class="skeleton" role="progressbar" aria-label=${i.loading}>
            ${Array.from({length:6},()=>a`
                    <div class="row">
                        <span class="avatar"></span>
                        <span class="row-text"></span>
                    </div>
                `)}
        </div>
    `}function us({muted:t,mentionsOnly:e},o,{hasFocus:n,isChatOpen:r,mayNotify:s}){if(!(t||e&&!o||n&&r))return!n&&s?"notification":"sound"}var fs=t=>t.filter(({muted:e,mentioned:o})=>e&&o).length,go=class{#t;find(e){let o=this.#t,n=e.flatMap(({reaction:s})=>s?.id??[]),r=e.filter(({reaction:s})=>s&&o&&!o.has(s.id));return this.#t=new Set([...[...o??[]].slice(-5e3),...n]),r}};var ps=()=>globalThis.Notification?.permission==="granted"&&!!rt.get()?.isTrusted;async function rn(t,e){document.hasFocus()||!ps()||await or(async o=>{await o.showNotification(t,{icon:"icon.png",...e});for(let n of await o.getNotifications({tag:e.tag}))n.body!==e.body&&nr(o,n)})}function ds(t,e,o){let{address:n,name:r,isGroup:s}=t,c=us(t,e,{hasFocus:document.hasFocus(),isChatOpen:q.get().address===n,mayNotify:ps()}),l={body:o,tag:n,renotify:!0,data:{jid:n,isRoom:s}};return c==="sound"&&nn(),c==="notification"&&rn(L(n,r),l).catch(console.warn),c}function Ic(t){if(t.call&&cr())return;let e=T(t.conversation),{text:o}=Gt(t),n=d().conversation(e.address).mentionsUser(t);ds(e,n,e.isGroup?`${_(t).name}: ${o}`:o)}function Rc(){let{conversations:t,isListCurrent:e}=d(),o=new go;function n(){if(e.get())for(let s of o.find(t.get()??[])){if(s.unread>0&&!document.hasFocus())continue;let c=Ke(s);ds(s,!1,c)==="sound"&&G(c)}}n();let r=[t.subscribe(n),e.subscribe(n)];return()=>r.forEach(s=>s())}function Nc(){let{invitations:t}=d().groups,e=t.get();return t.subscribe(o=>{for(let{group:n,name:r,from:s}of o){if(e.some(m=>m.group===n&&m.name===r))continue;let c=C(i.invitedBy,{name:L(s)}),l=e.some(m=>m.group===n);rn(r??i.group,{body:c,tag:n,silent:l}).catch(console.warn)}e=o})}function Dc(){let{requests:t}=d().people,e=new Set(t.get());return t.subscribe(o=>{for(let n of o.filter(r=>!e.has(r))){e.add(n);let r=C(i.wantsContact,{address:n});rn(L(n),{body:r,tag:`request ${n}`}).catch(console.warn)}})}function $s(){k(()=>d().onMessage(Ic),[]),k(()=>d().onRetraction(e=>Ne(e).catch(console.warn)),[]),k(Rc,[]),k(Nc,[]),k(Dc,[]);let{value:t}=X(()=>navigator.permissions.query({name:"notifications"}),[]);R(window,"click",ho),R(window,"keypress",ho),R(t,"change",()=>Re().catch(console.warn))}function hs(){let t=$(d().conversations)??[],e=$(d().groups.invitations).length+$(d().people.requests).length,o=t.reduce((r,{muted:s,unread:c})=>r+(s?0:c),e),n=o+fs(t);k(()=>(document.title=n>0?`(${n>99?"99+":n}) ${i.title}`:i.title,navigator.setAppBadge?.(o).catch(console.warn),()=>{document.title=i.title}),[o,n])}function Fy(){let t=$(rt),[e]=ln(o=>reportError(o));return e?a`
            <main class="login">
                <h1 class="unseen">${i.title}</h1>
                <${K} icon="CircleAlert" text=${i.failed}>
                    <button class="button primary" onClick=${()=>location.reload()}>${i.retry}</button>
                <//>
            </main>
        `:a`
        <${t?Bc:ki} key=${t} />
        <${bn} />
    `}function Bc(){let{address:t,around:e}=$(q);$(d().conversations),k(()=>d().people.onProfile(En),[]),k(()=>{yi()},[]),Tn(),$s(),hs(),se(Ri),se(Re),R(ur,"message",ar),R(window,"keydown",$n),R(window,"online",d().reconnect),R(window,"offline",wi),R(document,"visibilitychange",()=>document.hidden||d().reconnect()),R(window,"beforeunload",s=>{!rt.get()?.isTrusted&&d().unsent.get().length>0&&s.preventDefault()});let o=F(!1),n=$(d().isListCurrent);($(d().status).state==="offline"||n)&&(o.current=!0);let r=o.current&&t&&T(t);return a`
        <${lr} />
        <main class=${W("messenger",{"has-chat":r})}>
            <h1 class="unseen">${i.title}</h1>
            <${ms} />
            ${r?a`<${rs} key=${t} summary=${r} around=${e} />`:a`<${Fc} />`}
            <${qr} />
        </main>
    `}function Fc(){let{address:t}=$(q);return!$(d().conversations)||t?a`<div class="welcome"><${Q} /></div>`:a`
        <div class="welcome">
            <img src="icon.svg" alt="" width="88" height="88" />
            <h2>${i.welcome}</h2>
            <p>${i.welcomeHint}</p>
            <${$o} />
            <small>${i.privacy}</small>
        </div>
    `}export{Ft as a,Qc as b,ue as c,Eo as d,To as e,de as f,Gt as g,xr as h,Sr as i,qe as j,Nr as k,Ap as l,ze as m,Cr as n,Cs as o,Os as p,Ye as q,Es as r,co as s,Ko as t,rn as u,Jp as v,Fy as w};
