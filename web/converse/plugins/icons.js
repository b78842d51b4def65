// Converse resolves each icon's colour when it renders it. That recomputes the page's styles several times for each message, and
// the colour stays when a phone switches to dark mode.

/** @param {import('./common.js').Converse} converse */
export function iconColours({ api }) {
    api.elements.registry['converse-icon'].prototype.getStyles = function () {
        const size = this.size ? `width: ${this.size}; height: ${this.size};` : '';
        return `${size} ${this.color ? `fill: ${this.color};` : ''} ${this.css}`;
    };
}
