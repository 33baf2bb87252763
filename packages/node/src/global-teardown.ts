// A `globalTeardown` for Jest. Vitest needs none.

import { stopShared } from "./shared.js";

export = stopShared;
