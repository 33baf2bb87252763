// All tests run in one process, so that they share the browser and the servers.

import './looking.test.js';
import './details.test.js';
import './schemas.test.js';
import './writing.test.js';
import './security.test.js';
import './always.test.js';
import './breaking.test.js';
