/** No feature fails or pauses for long while a follower is impaired, or after all nodes have been replaced. */
import { testScenarios } from './scenario-tests.js';

testScenarios((name) => !name.startsWith('link/') && !name.startsWith('leader/'));
