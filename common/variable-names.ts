/** Kubernetes injects these into every pod for each service whose name starts with `loglog`. */
export const kubernetesVariable =
  /_(SERVICE_(HOST|PORT(_\w+)?)|PORT(_\d+_(TCP|UDP|SCTP)(_\w+)?)?)$/;
