/** The catalogue for one client: it sees and changes only the logs that its rules cover. */
import { LogLogError } from '../../proto/errors.js';
import type { CatalogueService, ChangeLogsRequest } from '../../proto/logs.js';
import { allLogs, checkLogName } from '../../proto/logs.js';
import { loglogMethods } from '../../proto/methods.js';
import { machineLogName } from '../../proto/machine-log.js';
import { coversLog, defaultLog, permissionName, seesLog } from './client-rules.js';
import type { Principal } from './principal.js';

export function guardCatalogue(service: CatalogueService, principal: Principal): CatalogueService {
  const listLogs: CatalogueService['listLogs'] = async (request, signal) => {
    const { rules } = principal.demand('listLogs', loglogMethods.listLogs.right);
    const { logs, machines, nodes, unregistered } = await service.listLogs(request, signal);
    const isVisible = ({ name }: { readonly name: string }): boolean =>
      seesLog(rules, permissionName(name));
    const visible = logs.filter(isVisible);
    const hiddenCount = logs.length - visible.length;
    return {
      logs: visible,
      ...(machines !== undefined && { machines }),
      nodes,
      unregistered: unregistered.filter(isVisible),
      ...(hiddenCount > 0 && { hiddenCount }),
    };
  };
  /** A key never changes its name, and an adopted replica replaces only the log of its own name. */
  const nameIn = async ({ change }: ChangeLogsRequest, signal: AbortSignal): Promise<string> => {
    if (change.type === 'create') {
      checkLogName(change.name);
      return change.name;
    }
    const list = await listLogs({ linearizable: true }, signal);
    const log = [...allLogs(list), ...list.unregistered].find(({ key }) => key === change.key);
    if (log === undefined) throw new LogLogError('UNKNOWN_LOG', 'no log has this key');
    return permissionName(log.name);
  };
  return {
    listLogs,
    async takeCut(request, signal) {
      const { rules } = principal.demand('takeCut', loglogMethods.takeCut.right, defaultLog);
      const { logs } = await service.takeCut(request, signal);
      return {
        logs: logs.filter(({ name }) => name === undefined || seesLog(rules, permissionName(name))),
      };
    },
    async changeLogs(request, signal) {
      const { rules } = principal.demand('changeLogs');
      const { change } = request;
      if (change.type === 'create' && change.name === machineLogName) {
        // Any client that can open a machine may be the first to do so.
        const right = (['read', 'append', 'admin'] as const).find(
          (each) => rules.rights.has(each) && coversLog(rules, each, defaultLog),
        );
        principal.demand('open a state machine', right ?? 'read', defaultLog);
        return service.changeLogs(request, signal);
      }
      const log = rules.logs === undefined ? undefined : await nameIn(request, signal);
      principal.demand('changeLogs', loglogMethods.changeLogs.right, log, request);
      return service.changeLogs(request, signal);
    },
  };
}
