// The second script, which only a browser with keys loads: the library's OMEMO, and the screens that need it.

import { omemo } from '../../client/omemo/index.js';
import { BackupNote } from './backup.js';
import { showEncryption } from './devices.js';
import { announceTransfer, askAboutHistory, SaveHistory, showGetHistory } from './history.js';
import { askAboutMissingKeys, checkKeys, MissingKeys } from './missing-keys.js';
import { DeviceNotices } from './notices.js';

export {
    announceTransfer,
    askAboutHistory,
    BackupNote,
    SaveHistory,
    showGetHistory,
    askAboutMissingKeys,
    checkKeys,
    DeviceNotices,
    MissingKeys,
    omemo,
    showEncryption,
};
