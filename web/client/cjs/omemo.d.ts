// The API of `eider-client/omemo`. The modules in omemo/ are type-checked against this file.

import type { Encryption, Live, Reason } from './api.js';

/** The value for the option `encryption` of one `createChat` call. It needs WebAssembly, `crypto.subtle` and a lasting store. */
export function omemo(options?: OmemoOptions): Omemo;

export interface OmemoOptions {
    /** Removes this device's keys from the server, and encrypts nothing. Earlier messages remain readable. */
    isOff?: boolean;
    /**
     * For an app that asks its user about devices. A history then waits until she has chosen to trust its sender, and a changed
     * key stops messages even if she has verified no device of that person.
     */
    asksUser?: boolean;
}

export interface Omemo extends Encryption {
    /** This device, once the server has its keys. */
    readonly device: Live<{ id: number; fingerprint: string } | undefined>;
    /** The conversations that are or were encrypted. After a logout, this device cannot read their encrypted messages. */
    readonly conversations: Live<readonly EncryptedConversation[]>;
    /** The newest 100 that are not dismissed, the oldest first. A person's first devices cause none. */
    readonly notices: Live<readonly DeviceNotice[]>;
    /** Why this device cannot encrypt. Messages to encrypted conversations then fail, and everything else works. */
    readonly problem: Live<Reason | undefined>;
    /** The last history that another of the user's devices has sent since the start. */
    readonly incomingHistory: Live<HistoryTransfer | undefined>;
    /** The sender of a history that is loaded only once `setTrust` has accepted that device. */
    readonly waitingHistory: Live<Pick<Device, 'id' | 'fingerprint'> | undefined>;
    /** The state of the backup on the server. It is unknown until the server has answered. */
    readonly backup: Live<BackupState | undefined>;

    /**
     * The user's choice for new messages. Queued ones remain encrypted. `true` reaches all her devices. `false` is for this one,
     * until another device encrypts there or turns encryption on.
     */
    setEncrypted(conversation: string, isEncrypted: boolean): Promise<void>;
    /**
     * The people who could not read a message, because they have no trusted device. Unless they are left out, a message fails
     * with `missing-keys`. It rejects with `cannot-encrypt` for a group that is public or hides its members' addresses.
     */
    withoutKeys(conversation: string): Promise<string[]>;
    /** The same people. One who `isUnreachable` may have keys, but her server does not answer. */
    missingKeys(conversation: string): Promise<{ address: string; isUnreachable: boolean }[]>;
    /**
     * The same, and the readers' devices that make a message fail in the same way, including the user's own: each that
     * `isWaiting`, and each `changed` one if she has verified a device of that person or the app `asksUser`.
     */
    checkKeys(conversation: string): Promise<{
        missing: { address: string; isUnreachable: boolean }[];
        waiting: (Device & { person: string })[];
    }>;
    /** Servers report the device lists of the user, her contacts and some members of her groups. It returns a way to stop. */
    onDevicesChanged(listener: (person: string) => void): () => void;
    /** The user's consent to send to a group although these people have no keys. It replaces the previous one. */
    leaveOut(group: string, people: readonly string[]): Promise<void>;

    /** The devices that a person has published. For the user's own address, this device is the first. */
    devices(person: string): Promise<Device[]>;
    /**
     * It rejects with `invalid` if the device has another fingerprint by now. Open timelines keep their `problem`,
     * unless a waiting device is accepted.
     */
    setTrust(
        person: string,
        device: Pick<Device, 'id' | 'fingerprint'>,
        trust: Choice,
    ): Promise<void>;
    /** Removes the notices about a person. */
    dismiss(person: string): Promise<void>;

    /**
     * Sends the keys of all messages that this device can read to another device of the user that `takesHistory`. It rejects
     * with `invalid` unless that is `verified`, which the user may choose only after comparing the fingerprint.
     */
    sendHistory(device: Pick<Device, 'id' | 'fingerprint'>): Promise<void>;
    /** The same keys as a file, which is not encrypted. With the user's archive, it yields her messages. */
    exportHistory(): Promise<Blob>;
    /** Returns the number of new keys. It rejects with `invalid` for a damaged file, or for that of another account. */
    importHistory(file: Blob): Promise<number>;

    /** A random code, which nothing stores. Show it to the user, and call `activate` once she has saved it. */
    newRecoveryCode(): Promise<RecoveryCode>;
    /**
     * Loads the backup's keys and decisions about devices, and keeps the backup current from now on. With `isDamaged`, parts of
     * it could not be read. It rejects with `wrong-code` or `no-backup`.
     */
    restoreBackup(code: string): Promise<{ isDamaged: boolean }>;
    /** Updates the backup and its state now, instead of within 20 seconds. It rejects with `backup-full`. */
    saveBackup(): Promise<void>;
    /** It needs no code. Each device keeps the keys that it has. */
    deleteBackup(): Promise<void>;

    /**
     * Downloads and decrypts a file of up to 200 MB whose `url` starts with `aesgcm:`. The type is a picture, sound or video
     * type that is safe to show, or `application/octet-stream`. It rejects with `download-failed`.
     */
    download(url: string, options?: DownloadOptions): Promise<Blob>;
}

export interface RecoveryCode {
    /** Eight groups of four hexadecimal digits. */
    code: string;
    /**
     * Creates a backup under this code. An earlier one is deleted only when the new one has all its keys. It rejects with
     * `backup-locked` if this device lacks that one's code, with `backup-full`, or with `unsupported`.
     */
    activate(): Promise<void>;
}

/**
 * - `none`: there is no backup.
 * - `on`: this device keeps it current.
 * - `locked`: there is one whose code this device lacks, also after another device has replaced the code.
 * - `full`, `failed`: it keeps what it has, but new keys are not saved. Each connection and message tries again.
 * - `gone`: there was one, and this device has not deleted it. `deleteBackup` changes that to `none`.
 */
export type BackupState = 'none' | 'on' | 'locked' | 'full' | 'failed' | 'gone';

export interface DownloadOptions {
    signal?: AbortSignal;
    /** In bytes. The total is missing if the server does not state it. */
    onProgress?(received: number, total?: number): void;
}

export interface HistoryTransfer {
    /** With `received`, open timelines and the list have been told to show the messages. */
    state: 'receiving' | 'received' | 'failed';
}

export interface EncryptedConversation {
    address: string;
    isEncrypted: boolean;
    leftOut: readonly string[];
}

/** `verified` records that the user has compared the fingerprint. */
export type Choice = 'trusted' | 'verified' | 'distrusted';

/** A new device is `trusted`, unless it `isWaiting`. Only `trusted` and `verified` devices get messages. */
export type Trust = Choice | 'changed';

export interface Device {
    id: number;
    /** Eight groups of eight hexadecimal digits, as apps show it. For `changed`, it is that of the new key. */
    fingerprint: string;
    trust: Trust;
    /** It is new or has returned, and the user has verified a device of that person before. It is `distrusted` until she has chosen. */
    isWaiting?: boolean;
    isThisDevice: boolean;
    /** Only for the user's own devices: the option `device`, or the name of an app that has written in a direct chat. */
    name?: string;
    /** Only for the user's own devices, in milliseconds since 1970. For an app, it is the last sign of life that is known. */
    lastUsed?: number;
    /** Whether it is another device of the user that understands `sendHistory`. */
    takesHistory?: boolean;
}

export interface DeviceNotice {
    type: 'new-device' | 'changed-key';
    /** It can be the user's own address. */
    person: string;
    device: number;
    /** Milliseconds since 1970. */
    time: number;
}
