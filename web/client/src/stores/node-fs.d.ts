// What the package uses of Node.js. With @types/node, the type checker would accept Node's globals in the browser's modules.

declare module 'node:fs/promises' {
    export function mkdir(
        path: string,
        options: { recursive: boolean; mode?: number },
    ): Promise<unknown>;
    export function open(path: string): Promise<{ sync(): Promise<void>; close(): Promise<void> }>;
    export function readFile(path: string): Promise<Uint8Array>;
    export function readFile(path: string, encoding: 'utf8'): Promise<string>;
    export function rename(from: string, to: string): Promise<void>;
    export function rm(
        path: string,
        options: { force: boolean; recursive?: boolean },
    ): Promise<void>;
    export function writeFile(
        path: string,
        data: Uint8Array | string,
        options?: { mode: number; flush: boolean },
    ): Promise<void>;
}

declare module 'node:os' {
    export function platform(): string;
}
