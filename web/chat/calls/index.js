// The script for calls, which loads with the first one: the library's entry point, and the screens.

import { calls } from '../../client/calls/index.js';
import '../app.js';
import { chosenDevices } from './devices.js';

export { CallView } from './view.js';

export const createCalls = () => calls({ devices: chosenDevices.get() });
