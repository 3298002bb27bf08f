/** `loglog token`: generates a bearer token, and its hash for the access file. */
import { Command } from 'commander';
import { createHash, randomBytes } from 'node:crypto';
import { examples } from '../shared/command-options.js';
import { printLines } from '../shared/output.js';

/** Too long to guess, so an unsalted hash of it reveals nothing. */
const tokenBytes = 32;

export function tokenCommand(): Command {
  return new Command('token')
    .summary('generate a bearer token')
    .description(
      'Generate a bearer token and its SHA-256 hash. Put the hash in the access control file, ' +
        'and pass the token to the client with LOGLOG_TOKEN, --token or connect({ token }).',
    )
    .addHelpText('after', examples('loglog token'))
    .action(() => {
      const token = randomBytes(tokenBytes).toString('base64url');
      const hash = createHash('sha256').update(token).digest('hex');
      return printLines(`for the client:       ${token}`, `for the access file:  sha256:${hash}`);
    });
}
