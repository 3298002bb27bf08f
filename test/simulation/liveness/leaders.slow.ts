/** No feature fails or pauses for long while the leader is impaired. */
import { testScenarios, testSeed } from './scenario-tests.js';

testScenarios((name) => name.startsWith('leader/'));

// The slow leader of the reserved log loses its quorum before it can step aside, and must not be elected again.
testSeed('leader/slow-uplink', 11);
testSeed('leader/slow-uplink', 15);
// A shard's reader leaves its own node during an election of the default log.
testSeed('leader/hung-disk', 20270102);
// A write at the local node shares a revocation that fails at another node.
testSeed('leader/disconnected', 20270108);
// A shard's reader has used only its own node, so its client must have looked up the shard before the election.
testSeed('leader/slow-disk', 186371186);
