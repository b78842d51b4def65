import type { Store } from './api.js';

/** Keeps its files in a directory, which it creates. Only one client at a time may use it for an account. */
export function fileStore(directory: string): Store;
