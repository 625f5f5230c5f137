import { useState } from "preact/hooks";
import type { Secret } from "../../../../kinds/core/secret.ts";
import type { Observed } from "../../../../kinds/kind.ts";
import { humanDuration } from "../../../../lib/duration.ts";
import type { JoinRole } from "../../../../wherry_api/cluster/bootstrap_token.ts";
import { joinCommand } from "../../../../wherry_api/cluster/join_command.ts";
import { isNodeReady } from "../../../../wherry_api/node/node_ready.ts";
import { fetchApi, fetchJson } from "../../api.ts";
import { Card, Command, Failure, TableHead } from "../../components.tsx";
import { linkTo, usePolled } from "../../hooks.ts";
import { roles, serverUrl, type TokenSummary, tokenSummary } from "../../model/joining.ts";
import { confirmAction, Field, Notice, PageHeader, useAction } from "../../ui/index.ts";
import type { ViewProps } from "../../view_props.ts";
import { Choice } from "../data/choice.tsx";
import { useNodes } from "./nodes.ts";
import { strings } from "./strings.ts";

const text = strings.add;
const secretsPath = "/api/v1/namespaces/kube-system/secrets";
const tokensPath = `${secretsPath}?fieldSelector=${encodeURIComponent("type=bootstrap.kubernetes.io/token")}`;

interface CreatedToken {
  readonly role: JoinRole;
  readonly token: string;
  /** The hosts that were in the cluster before the token was created. */
  readonly existingHosts: ReadonlySet<string>;
}

export function AddNode({ members, nowMs }: ViewProps) {
  const nodes = useNodes();
  const secrets = usePolled<{ readonly items?: readonly Observed<Secret>[] }>(tokensPath, 30_000);
  const [role, setRole] = useState<JoinRole>("agent");
  const [ttlSeconds, setTtlSeconds] = useState(3600);
  const [createdToken, setCreatedToken] = useState<CreatedToken>();
  const { run, isBusy, failure } = useAction();
  const raftMembers = members.value?.members ?? [];
  // A server or an agent is ready if its Node is Ready. A witness only votes in Raft and has no Node, so it is ready if
  // it is connected.
  const isReadyByHost = new Map([
    ...raftMembers.map(({ name, role, connected }) => [name, role === "witness" && connected] as const),
    ...nodes.items.map((node) => [node.metadata.name, isNodeReady(node)] as const),
  ]);
  const create = (event: SubmitEvent) => {
    event.preventDefault();
    void run(async () => {
      const body = JSON.stringify({ ttlSeconds, role, description: text.tokenDescription });
      const { token } = await fetchJson<{ readonly token: string }>("/wherry/v1/tokens", { method: "POST", body });
      setCreatedToken({ role, token, existingHosts: new Set(isReadyByHost.keys()) });
      secrets.refresh();
    });
  };
  const onRevoked = (id: string) => {
    if (createdToken?.token.includes(`.${id}.`)) setCreatedToken(undefined);
    secrets.refresh();
  };
  const isLoading = [nodes.loaded || nodes.failure, members.value ?? members.failure].some((state) => !state);
  const tokens = secrets.value && (secrets.value.items ?? []).flatMap(({ data }) => tokenSummary(data) ?? []);
  return (
    <>
      <PageHeader title={text.title} back={{ title: strings.title, href: linkTo("servers") }} />
      <Card title={text.role}>
        <form onSubmit={create}>
          {raftMembers.length > 0 && <Notice tone="info">{text.advice(raftMembers.length)}</Notice>}
          <fieldset class="choices" aria-label={text.role}>
            {roles.map((name) => (
              <Choice key={name} group="role" checked={role === name} onChange={() => setRole(name)}>
                <b>{text.roles[name][0]}</b> <small>{text.roles[name][1]}</small>
              </Choice>
            ))}
          </fieldset>
          <Field label={text.lifetimeLabel}>
            <select value={ttlSeconds} onChange={({ currentTarget }) => setTtlSeconds(Number(currentTarget.value))}>
              {Object.entries(text.lifetimes).map(([seconds, title]) => (
                <option key={seconds} value={seconds}>
                  {title}
                </option>
              ))}
            </select>
          </Field>
          <button type="submit" class="primary" disabled={isBusy || isLoading}>
            {text.create}
          </button>
          <Failure failure={failure} />
        </form>
      </Card>
      {createdToken && (
        <JoinInstructions
          {...createdToken}
          server={serverUrl(members.value, location.origin)}
          isReadyByHost={isReadyByHost}
        />
      )}
      <Card title={strings.tokens.title}>
        <Failure failure={secrets.failure} />
        {tokens && <Tokens tokens={tokens} onRevoked={onRevoked} nowMs={nowMs} />}
      </Card>
    </>
  );
}

interface JoinInstructionsProps extends CreatedToken {
  readonly server: string;
  readonly isReadyByHost: ReadonlyMap<string, boolean>;
}

function JoinInstructions({ role, token, existingHosts, server, isReadyByHost }: JoinInstructionsProps) {
  const newHosts = [...isReadyByHost].filter(([name]) => !existingHosts.has(name));
  return (
    <Card title={text.joinTitle}>
      <p>{text.joinInstructions}</p>
      <p>
        <Command line={joinCommand(role, server, token)} />
      </p>
      {role !== "witness" && <p class="quiet">{text.networkHint}</p>}
      {newHosts.length === 0 && <Notice tone="info">{text.waiting}</Notice>}
      {newHosts.map(([name, isReady]) => (
        <Notice key={name} tone={isReady ? "good" : "info"}>
          {isReady ? text.nodeReady(name) : text.nodeStarting(name)}
        </Notice>
      ))}
    </Card>
  );
}

interface TokensProps {
  readonly tokens: readonly TokenSummary[];
  readonly onRevoked: (id: string) => void;
  readonly nowMs: number;
}

function Tokens({ tokens, onRevoked, nowMs }: TokensProps) {
  const tokenStrings = strings.tokens;
  const { run, isBusy, failure } = useAction();
  const revoke = async (id: string) => {
    if (
      !(await confirmAction({
        title: tokenStrings.revokeTitle(id),
        text: tokenStrings.revokeText,
        confirmLabel: tokenStrings.revoke,
      }))
    )
      return;
    const path = `${secretsPath}/bootstrap-token-${encodeURIComponent(id)}`;
    if (await run(() => fetchApi(path, { method: "DELETE" }))) onRevoked(id);
  };
  const expiryText = (time: string) => {
    const remainingMs = Date.parse(time) - nowMs;
    return time === ""
      ? tokenStrings.never
      : remainingMs > 0
        ? tokenStrings.expiresIn(humanDuration(remainingMs))
        : tokenStrings.expired;
  };
  if (tokens.length === 0) return <p class="quiet">{tokenStrings.none}</p>;
  const [, roleHeader, expiresHeader, descriptionHeader] = tokenStrings.columns;
  return (
    <>
      <table>
        <TableHead names={tokenStrings.columns} />
        <tbody>
          {tokens.map((token) => (
            <tr key={token.id}>
              <td class="mono">{token.id}</td>
              <td data-name={roleHeader}>
                {token.roles.length === roles.length ? tokenStrings.anyRole : token.roles.join(", ")}
              </td>
              <td data-name={expiresHeader}>{expiryText(token.expiresAt)}</td>
              <td data-name={descriptionHeader}>{token.description}</td>
              <td class="number">
                <button type="button" class="danger" disabled={isBusy} onClick={() => revoke(token.id)}>
                  {tokenStrings.revoke}
                </button>
              </td>
            </tr>
          ))}
        </tbody>
      </table>
      <Failure failure={failure} />
    </>
  );
}
