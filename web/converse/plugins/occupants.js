// Converse announces another person's new nickname as the user's own, and keeps former members in the list of participants.

/** @param {import('./common.js').Model} occupant */
const hasLeft = (occupant) =>
    occupant.get('presence') !== 'online' &&
    !['member', 'admin', 'owner'].includes(occupant.get('affiliation') ?? '');

/** @param {import('./common.js').Converse} converse */
export function occupants({ api, exports }) {
    const room = exports.MUC.prototype;
    const announce = room.createInfoMessageFromPresence;
    room.createInfoMessageFromPresence = function (code, presence) {
        if (code !== '303' || presence.is_self) return announce.call(this, code, presence);
        this.createMessage({
            type: 'info',
            is_ephemeral: true,
            message: this.getActionInfoMessage(code, presence),
        });
    };
    // The member list has no occupant ids, so Converse would add a second entry for a member who comes online.
    const all = exports.MUCOccupants.prototype;
    const find = all.findOccupant;
    all.findOccupant = function (wanted) {
        const [id, jid] = [wanted.occupant_id, wanted.jid?.split('/')[0]];
        const matches = this.filter(
            (one) => (id && one.get('occupant_id') === id) || (jid && one.get('jid') === jid),
        );
        return matches.find((one) => !hasLeft(one)) ?? matches[0] ?? find.call(this, wanted);
    };
    // Converse also adds an entry for the author of each old message.
    const list = api.elements.registry['converse-muc-occupants'].prototype;
    const render = list.render;
    /** @this {{model?: import('./common.js').Chat}} */
    list.render = function () {
        this.model?.occupants?.filter(hasLeft).forEach((occupant) => occupant.destroy());
        return render.call(this);
    };
}
