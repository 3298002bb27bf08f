import { clockCases } from './clock-cases.js';
import { clusterCases } from './cluster-cases.js';
import { processCases } from './process-cases.js';

export const behaviorCases = [...clusterCases, ...processCases, ...clockCases];
