/** No feature fails or pauses for long while the leader is impaired. */
import { testScenarios, testSeed } from './scenario-tests.js';

testScenarios((name) => name.startsWith('leader/'));

// A shard's reader leaves its own node during an election of the default log.
testSeed('leader/hung-disk', 20270102);
// A write at the local node shares a revocation that fails at another node.
testSeed('leader/disconnected', 20270108);
// A shard's reader has used only its own node, so its client must have looked up the shard before the election.
testSeed('leader/slow-disk', 186371186);
