/** `loglog secret`: generates the shared secret of a cluster. */
import { Command } from 'commander';
import { randomBytes } from 'node:crypto';
import { secretBytes } from '../../common/secret/secret.js';
import { examples } from '../shared/command-options.js';
import { printLines } from '../shared/output.js';

export function secretCommand(): Command {
  return new Command('secret')
    .summary('generate a cluster secret')
    .description(
      'Print a new random secret for LOGLOG_SECRET. Nodes and clients with the same secret ' +
        'authenticate each other over TLS, and have all permissions.',
    )
    .addHelpText('after', examples('loglog secret'))
    .action(() => printLines(randomBytes(secretBytes).toString('hex')));
}
