// A tab's `history` and `location`. As in a browser, a traversal takes effect later than the call.
export class FakeTab {
  #entries;
  #index = 0;
  #traversals = [];
  onPopState = () => {};

  constructor(url) {
    this.#entries = [{ state: null, url: new URL(url) }];
    const tab = this;
    const entry = (state, next) => ({ state, url: new URL(next, this.location) });
    this.history = {
      get state() {
        return tab.#entries[tab.#index].state;
      },
      pushState: (state, _, next) => {
        this.#entries.splice(this.#index + 1, Infinity, entry(state, next));
        this.#index++;
      },
      replaceState: (state, _, next) => {
        this.#entries[this.#index] = entry(state, next);
      },
      go: (steps) => this.#traversals.push(steps),
    };
  }

  get location() {
    return this.#entries[this.#index].url;
  }

  /** How often the user can press Back without leaving the page. */
  get stepsBack() {
    return this.#index;
  }

  /** Runs the page's pending work, and the traversals that it asks for. */
  async settle() {
    await new Promise(setImmediate);
    if (this.#traversals.length === 0) return;
    this.#index += this.#traversals.shift();
    if (!this.#entries[this.#index]) throw new Error("The tab has left the page.");
    this.onPopState();
    await this.settle();
  }

  go(steps) {
    this.history.go(steps);
    return this.settle();
  }

  /** The user follows a link to another fragment. */
  follow(hash) {
    this.history.pushState(null, "", hash);
    this.onPopState();
    return this.settle();
  }
}
