/** New certificates while everybody is connected: the next connections use them. */
import type { Fault } from './nemesis-fault.js';

export const renewCertificates: Fault = async (context) => {
  await context.cluster.renewCertificates();
  context.injected('certificates of all nodes and clients');
};
