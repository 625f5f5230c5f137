/** Lists the logins of an account, and ends one. */
import { useState } from "preact/hooks";
import {
  describeEndedCommands,
  type EndedCommands,
  type Login,
  loginsPathOf,
} from "../../../../wherry_api/access/routes.ts";
import { fetchJson } from "../../api.ts";
import { Card, Failure, TableHead } from "../../components.tsx";
import { usePolled } from "../../hooks.ts";
import { Badge, confirmAction, Notice, useAction } from "../../ui/index.ts";
import { LastUse } from "./last_use.tsx";
import { strings } from "./strings.ts";

const text = strings.logins;

interface LoginsProps {
  readonly name: string;
  readonly title: string;
  readonly nowMs: number;
}

const titleOf = ({ kind, device }: Login) => [text.kinds[kind], device].filter(Boolean).join(", ");

export function Logins({ name, title, nowMs }: LoginsProps) {
  const logins = usePolled<{ readonly items: readonly Login[] }>(loginsPathOf(name), 5000);
  const [notes, setNotes] = useState<readonly string[]>();
  const { run, failure } = useAction();
  const end = async (login: Login) => {
    if (!(await confirmAction({ title: text.endLabel(titleOf(login)), text: text.endText, confirmLabel: text.end })))
      return;
    const path = `${loginsPathOf(name)}/${login.id}`;
    const { endedCommands } = await fetchJson<{ readonly endedCommands?: EndedCommands }>(path, { method: "DELETE" });
    setNotes(endedCommands === undefined ? [] : describeEndedCommands(name, endedCommands));
    logins.refresh();
  };
  const items = logins.value?.items;
  return (
    <Card title={title}>
      <p>{items?.length === 0 ? text.none : text.intro}</p>
      {items !== undefined && items.length > 0 && (
        <table>
          <TableHead names={text.columns} />
          <tbody>
            {items.map((login) => (
              <LoginRow key={login.id} login={login} nowMs={nowMs} onEnd={() => run(() => end(login))} />
            ))}
          </tbody>
        </table>
      )}
      {notes && (
        <Notice tone="good">
          {text.ended}
          {notes.map((note) => (
            <p key={note}>Note: {note}</p>
          ))}
        </Notice>
      )}
      <Failure failure={failure ?? logins.failure} />
    </Card>
  );
}

interface LoginRowProps {
  readonly login: Login;
  readonly nowMs: number;
  readonly onEnd: () => void;
}

function LoginRow({ login, nowMs, onEnd }: LoginRowProps) {
  const [, createdName, usedName] = text.columns;
  return (
    <tr>
      <td>
        <b>{titleOf(login)}</b> {login.isCurrent && <Badge tone="neutral">{text.current}</Badge>}
      </td>
      <td data-name={createdName}>{login.createdAt && <LastUse at={login.createdAt} nowMs={nowMs} />}</td>
      <td data-name={usedName}>{login.lastUsedAt && <LastUse at={login.lastUsedAt} nowMs={nowMs} />}</td>
      <td>
        <button type="button" class="danger" aria-label={text.endLabel(titleOf(login))} onClick={onEnd}>
          {text.end}
        </button>
      </td>
    </tr>
  );
}
