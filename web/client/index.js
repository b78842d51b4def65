// The library's entry point. api.d.ts describes it.

export { createChat } from './src/chat.js';
export { ChatError } from './src/errors.js';
export { findLinks } from './src/messages/links.js';
export { register } from './src/register.js';
export { indexedDbStore } from './src/stores/indexed-db.js';
export { memoryStore } from './src/stores/memory.js';
