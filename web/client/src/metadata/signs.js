// Recognises a location in a file of any format.
/* eslint-disable no-control-regex -- The patterns describe binary formats. */

import { ChatError } from '../errors.js';

const SIGNS = [
    // EXIF's pointer to the GPS data in both byte orders, which also occurs in RAW files and in documents with photos.
    /[\x88ˆ]%\0[\x04\r]\0\0\0\x01|%[\x88ˆ][\x04\r]\0\x01\0\0\0/,
    // Coordinates and place names in XMP.
    /(GPS|Gps|dji:)Latitude|photoshop:(City|Country|State)|Iptc4xmp(Core|Ext):(Country|Location)/,
    // QuickTime, 3GP, dashcam videos, and Canon's RAW files unless their GPS directory is empty.
    /ISO6709|\0\0\0[^](©xyz|loci)|freeGPS |CMT4II\*(?!\0\x08\0{5})/,
    // Coordinates as in ISO 6709.
    /[+-]\d\d\.\d{3,}[+-]\d{3}\.\d{3,}([+-][\d.]+)?\//,
];

/** Whether a part of a file has signs of a location. @param {string} text One character for each byte. */
export const namesLocation = (text) => SIGNS.some((sign) => sign.test(text));

/** @param {string} kind */
export const cannotRemove = (kind) =>
    new ChatError(
        'cannot-remove-location',
        `This ${kind} may reveal where it was recorded, and that cannot be removed.`,
    );
