// The API of `eider-client/omemo`. The modules in omemo/ are type-checked against this file.

import type { Encryption, Live } from './api.js';

/** The value for the option `encryption` of one `createChat` call. It needs WebAssembly, `crypto.subtle` and a lasting store. */
export function omemo(options?: OmemoOptions): Omemo;

export interface OmemoOptions {
    /** Removes this device's keys from the server, and encrypts nothing. Earlier messages remain readable. */
    isOff?: boolean;
}

export interface Omemo extends Encryption {
    /** This device, once the server has its keys. */
    readonly device: Live<{ id: number; fingerprint: string } | undefined>;
    /** The conversations that are or were encrypted. After a logout, this device cannot read their encrypted messages. */
    readonly conversations: Live<readonly EncryptedConversation[]>;
    /** The newest 100 that are not dismissed, the oldest first. A person's first devices cause none. */
    readonly notices: Live<readonly DeviceNotice[]>;

    /**
     * The user's choice for new messages on this device. Queued ones remain encrypted. The next encrypted message from another
     * device turns encryption on again.
     */
    setEncrypted(conversation: string, isEncrypted: boolean): Promise<void>;
    /**
     * The people who could not read a message, because they have no trusted device. Unless they are left out, a message fails
     * with `missing-keys`. It rejects with `cannot-encrypt` for a group that is public or hides its members' addresses.
     */
    withoutKeys(conversation: string): Promise<string[]>;
    /** The user's consent to send to a group although these people have no keys. It replaces the previous one. */
    leaveOut(group: string, people: readonly string[]): Promise<void>;

    /** The devices that a person has published. For the user's own address, this device is the first. */
    devices(person: string): Promise<Device[]>;
    /** It rejects with `invalid` if the device has another fingerprint by now. Open timelines keep their `problem`. */
    setTrust(
        person: string,
        device: Pick<Device, 'id' | 'fingerprint'>,
        trust: Exclude<Trust, 'changed'>,
    ): Promise<void>;
    /** Removes the notices about a person. */
    dismiss(person: string): Promise<void>;

    /**
     * Downloads and decrypts a file of up to 200 MB whose `url` starts with `aesgcm:`. The type is a picture, sound or video
     * type that is safe to show, or `application/octet-stream`. It rejects with `download-failed`.
     */
    download(url: string, options?: { signal?: AbortSignal }): Promise<Blob>;
}

export interface EncryptedConversation {
    address: string;
    isEncrypted: boolean;
    leftOut: readonly string[];
}

/** A new device is `trusted`. `verified` records that the user has compared its fingerprint. The other two get no messages. */
export type Trust = 'trusted' | 'verified' | 'distrusted' | 'changed';

export interface Device {
    id: number;
    /** Eight groups of eight hexadecimal digits, as apps show it. For `changed`, it is that of the new key. */
    fingerprint: string;
    trust: Trust;
    isThisDevice: boolean;
}

export interface DeviceNotice {
    type: 'new-device' | 'changed-key';
    /** It can be the user's own address. */
    person: string;
    device: number;
    /** Milliseconds since 1970. */
    time: number;
}
