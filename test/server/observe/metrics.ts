/** What `/metrics` says, and what the files in deploy/ ask of it. */
import { readText } from '../../project/repository.js';

export async function get(address: string | undefined, path: string, method = 'GET') {
  const response = await fetch(`http://${address}${path}`, { method });
  return { status: response.status, text: await response.text(), headers: response.headers };
}

/** One number for each set of labels, such as `{peer="n2"}`. */
export function valuesOf(text: string, name: string): Map<string, number> {
  const lines = text.split('\n').filter((line) => /^[\w:]+/.exec(line)?.[0] === name);
  return new Map(
    lines.map((line) => {
      const [labels = '', value] = line.slice(name.length).split(' ');
      return [labels, Number(value)];
    }),
  );
}

interface Dashboard {
  readonly panels: readonly { readonly targets: readonly { readonly expr: string }[] }[];
}

/** What the panels of deploy/grafana-dashboard.json show. */
export function dashboardQueries(): string[] {
  const { panels } = JSON.parse(readText('deploy/grafana-dashboard.json')) as Dashboard;
  return panels.flatMap(({ targets }) => targets.map(({ expr }) => expr));
}
