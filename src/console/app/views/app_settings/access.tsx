/** The rows of an app's passwords and allowed addresses. */
import { everyDomain, usersOf } from "../../../../apps/compose/syntax/domain_text.ts";
import { isAddressOrRange } from "../../../../apps/model/settings/domains.ts";
import { passwordHash, passwordProblem } from "../../../../apps/model/settings/password_hash.ts";
import { Card } from "../../components.tsx";
import { listOf, withEntry } from "../../model/deploy/settings_form.ts";
import { editRow, type Option, Select, Text } from "./controls.tsx";
import { hostsOf } from "./domains.tsx";
import type { Editor } from "./editor.ts";
import { AddButton, Rows, rowsOf } from "./rows.tsx";
import { strings } from "./strings.ts";

const { access: texts } = strings;

const scopeOf = (host: string) => (host === everyDomain ? texts.everyDomain : host);
const scopesOf = (hosts: readonly string[]): Option[] => [[everyDomain, texts.allDomains], ...hosts];

/** The draft has the fields "user N" and "password N" for each of its `count` users. */
async function editPassword({ values, onChange }: Editor, hosts: readonly string[], host?: string): Promise<void> {
  const all = listOf(values, "passwords");
  const saved = (all.get(host ?? "")?.split("\n") ?? []).map((line) => line.split(":"));
  const rowsIn = (draft: Readonly<Record<string, string>>) =>
    Array.from({ length: Number(draft.count) }, (_, at) => ({
      at,
      user: draft[`user ${at}`]?.trim() ?? "",
      password: draft[`password ${at}`] ?? "",
      // A Git source keeps the hashes to itself, and finds one by its domain and user.
      isKept:
        Boolean(saved[at]?.[1]) ||
        (draft.host === host && at < saved.length && saved[at]?.[0] === draft[`user ${at}`]?.trim()),
      hash: saved[at]?.[1] ?? "",
    }));
  const usersIn = (draft: Readonly<Record<string, string>>) =>
    rowsIn(draft).filter(({ user, password }, _, rows) => user || password || !rows.some((row) => row.user));
  const draft = await editRow<Record<string, string>>({
    title: host ? texts.passwordFor(scopeOf(host)) : texts.addPassword,
    isNew: host === undefined,
    initial: {
      host: host ?? everyDomain,
      count: `${saved.length || 1}`,
      ...Object.fromEntries(saved.map(([user = ""], at) => [`user ${at}`, user])),
    },
    problemsOf: (draft) =>
      Object.fromEntries([
        ["host", draft.host !== host && all.has(draft.host ?? "") && texts.hasPassword],
        ...usersIn(draft).flatMap(({ at, user, password, isKept }, _, rows) => [
          [
            `user ${at}`,
            /^[^\s:#]+$/.test(user)
              ? rows.some((row) => row.at < at && row.user === user) && strings.isListed(user)
              : texts.badUser,
          ],
          [`password ${at}`, (password || !isKept) && passwordProblem(password) && texts.badPassword(password)],
        ]),
      ]),
    fields: (bind, draft) => (
      <>
        <Select label={texts.scope} hint={texts.scopeHint} options={scopesOf(hosts)} {...bind("host")} />
        {rowsIn(draft).map(({ at, isKept }, _, rows) => (
          <div key={at} class="fields">
            <Text label={texts.user} hint={rows.length > 1 && texts.userHint} {...bind(`user ${at}`)} />
            <Text
              label={texts.password}
              type="password"
              placeholder={isKept ? texts.same : ""}
              {...bind(`password ${at}`)}
            />
          </div>
        ))}
        <p>
          <AddButton label={texts.addUser} onClick={() => bind("count").onChange(`${Number(draft.count) + 1}`)} />
        </p>
      </>
    ),
  });
  if (draft?.host === undefined) return;
  const lines = usersIn(draft).map(({ user, password, hash }) => `${user}:${password ? passwordHash(password) : hash}`);
  onChange(withEntry(values, "passwords", host ?? draft.host, lines.join("\n"), draft.host));
}

async function editAddresses({ values, onChange }: Editor, hosts: readonly string[], host?: string): Promise<void> {
  const all = listOf(values, "allowFrom");
  const rangesIn = (text: string) => text.trim().split(/[\s,]+/);
  const draft = await editRow({
    title: host ? texts.addressesFor(scopeOf(host)) : texts.addAddresses,
    isNew: host === undefined,
    initial: { host: host ?? everyDomain, ranges: all.get(host ?? "")?.replaceAll(",", "\n") ?? "" },
    problemsOf: (draft) => {
      const invalid = rangesIn(draft.ranges).find((range) => !isAddressOrRange(range));
      return {
        host: draft.host !== host && all.has(draft.host) && texts.hasAddresses,
        ranges: invalid !== undefined && texts.badAddress(invalid),
      };
    },
    fields: (bind) => (
      <>
        <Select label={texts.scope} hint={texts.scopeHint} options={scopesOf(hosts)} {...bind("host")} />
        <Text label={texts.addresses} hint={texts.addressesHint} type="lines" {...bind("ranges")} />
      </>
    ),
  });
  if (draft) onChange(withEntry(values, "allowFrom", host ?? draft.host, rangesIn(draft.ranges).join(), draft.host));
}

export function AccessCard({ editor, served = [] }: { readonly editor: Editor; readonly served?: readonly string[] }) {
  const hosts = hostsOf(editor, served);
  const rows = [
    ...rowsOf(editor, "passwords", (host, lines) => ({
      name: texts.passwordFor(scopeOf(host)),
      detail: texts.users(usersOf(lines)),
      edit: () => editPassword(editor, hosts, host),
    })),
    ...rowsOf(editor, "allowFrom", (host, ranges) => ({
      name: texts.addressesFor(scopeOf(host)),
      detail: ranges.replaceAll(",", ", "),
      edit: () => editAddresses(editor, hosts, host),
    })),
  ];
  const buttons = (
    <>
      <AddButton label={texts.addPassword} onClick={() => editPassword(editor, hosts)} />
      <AddButton label={texts.addAddresses} onClick={() => editAddresses(editor, hosts)} />
    </>
  );
  return (
    <Card title={texts.title} actions={buttons}>
      <Rows rows={rows} editor={editor} empty={texts.none} />
    </Card>
  );
}
