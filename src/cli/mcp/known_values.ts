/** Remembers the values of the apps' variables, to keep them out of results. */
import { readStoredValues } from "../../apps/load/generated_values.ts";
import { ignoreForbiddenOrNotFound } from "../../apps/model/record/store.ts";
import { SecretMasker } from "../../lib/secret_masker.ts";
import { lookUpSelection } from "../apps/selection.ts";
import type { Cli } from "../cli.ts";
import { withLastKnownState } from "../client/last_known_state.ts";
import { listVariables } from "../deploy/variables.ts";

/** A log shows a value line by line, in JSON or in a URL, or only the password of a URL. */
const formsOf = (value: string) => [
  ...value.split("\n").map((line) => line.trim()),
  JSON.stringify(value).slice(1, -1),
  encodeURIComponent(value.toWellFormed()),
  /:\/\/[^/:@]*:([^@]+)@/.exec(value)?.[1] ?? "",
];

export class KnownValues {
  /** The variable's name, by each form of its value. */
  readonly #names = new Map<string, string>();
  readonly #masks = new Set(["***"]);
  /** The names of apps, services and domains, which every role sees. */
  readonly #public = new Set<string>();

  add(variables: Iterable<readonly [name: string, value: string | undefined]>): void {
    for (const [name, value = ""] of variables) {
      this.#masks.add(`\${${name}}`);
      for (const form of formsOf(value)) this.#names.set(form, name);
    }
  }

  /** Throws if a value was copied from a result, because the mask would replace the real value. */
  rejectMasks(variables: Readonly<Record<string, string>>): void {
    for (const [name, value] of Object.entries(variables)) {
      const mask = [...this.#masks].find((one) => value.includes(one));
      if (mask !== undefined)
        throw new Error(
          `nothing was changed, because the value for ${name} contains ${mask}, which hides a value in results and is not expanded. Ask the person to run: wherry env APP ${name}=VALUE`,
        );
    }
  }

  /** Adds nothing if there is no such app, or if the user may not read its values. */
  async read(baseCli: Cli, app: string): Promise<void> {
    const cli = withLastKnownState(baseCli);
    const selection = await lookUpSelection(cli, app);
    if (selection === undefined) return;
    const { id, record, services } = selection;
    const [variables = [], generated] = await Promise.all([
      listVariables(cli, selection, true).catch(ignoreForbiddenOrNotFound),
      readStoredValues((await cli.session()).api, id),
    ]);
    this.add([...Object.entries(generated), ...variables.map(({ name, value }) => [name, value] as const)]);
    const domains = record?.services.flatMap(({ routes }) => routes.map((route) => route.split("/")[0] ?? "")) ?? [];
    for (const text of [id.name, ...services.map(({ name }) => name)]) this.#public.add(text);
    for (const domain of domains) this.#public.add(domain).add(`https://${domain}`).add(`https://${domain}/`);
  }

  masker(): SecretMasker {
    return SecretMasker.forNamed(
      [...this.#names].flatMap(([value, name]) => (this.#public.has(value) ? [] : [[name, value] as const])),
    );
  }
}
