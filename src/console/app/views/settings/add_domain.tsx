import type { ComponentChildren } from "preact";
import { useId, useState } from "preact/hooks";
import { composeProjectLabel } from "../../../../wherry_api/deploy/compose_label.ts";
import { isProtectedProject } from "../../../../wherry_api/networking/host_ingress.ts";
import type { Cluster } from "../../cluster.ts";
import { Card, Failure } from "../../components.tsx";
import type { App } from "../../model/apps.ts";
import { pathOf } from "../../model/paths.ts";
import { domainProblem, planDomain, portsOf } from "../../model/settings/domains.ts";
import { encodeValue } from "../../model/settings/entries.ts";
import { Field, useAction } from "../../ui/index.ts";
import { useUnsavedEdits } from "../../unsaved_edits.ts";
import { noTextAssistance } from "./form_parts.tsx";
import { createAll, mergePatch, type NewObject, randomSuffix, readWorkload } from "./requests.ts";
import { strings } from "./strings.ts";

const { domains: texts } = strings;

interface AddDomainProps {
  readonly app: App;
  readonly cluster: Cluster;
  /** The TLS Secrets of the app's namespace. */
  readonly secretNames: readonly string[];
  readonly isOnlyForOwnCertificate?: boolean;
  /** Further fields. */
  readonly children?: ComponentChildren;
}

interface Draft {
  readonly host: string;
  /** Undefined until the user has typed a port. */
  readonly port?: string;
  /** The source of the certificate: "auto" (Let's Encrypt), "internal" (the cluster CA), "own" (the user) or "none". */
  readonly issuer: keyof typeof texts.issuers;
  /** The name of an existing TLS Secret. Empty if the user pastes a certificate instead. */
  readonly secretName: string;
  readonly chain: string;
  readonly key: string;
}

const emptyDraft: Draft = { host: "", issuer: "auto", secretName: "", chain: "", key: "" };

export function AddDomain({ app, cluster, secretNames, isOnlyForOwnCertificate = false, children }: AddDomainProps) {
  const initial: Draft = isOnlyForOwnCertificate ? { ...emptyDraft, issuer: "own" } : emptyDraft;
  const [draft, setDraft] = useState(initial);
  const [errors, setErrors] = useState<Partial<Record<keyof Draft, string | undefined>>>({});
  const { run, isBusy, failure } = useAction();
  const [isOpen, setOpen] = useState(false);
  const portsId = useId();
  // Preselect a port if it is clearly the app's HTTP port.
  const { ports, defaultPort } = portsOf(app);
  const { issuer, chain, key, port = `${defaultPort ?? ""}` } = draft;
  useUnsavedEdits(draft.host + chain + key !== "");
  const usesPastedCertificate = issuer === "own" && draft.secretName === "";
  const inputProps = (field: keyof Draft) => ({
    value: field === "port" ? port : draft[field],
    onInput: ({ currentTarget: { value } }: { readonly currentTarget: { readonly value: string } }) => {
      setErrors({});
      setDraft((before) => ({ ...before, [field]: value }));
    },
  });
  const addDomain = async () => {
    const host = draft.host.trim().toLowerCase();
    const problems = {
      host: domainProblem(host, cluster.objects.ingresses),
      chain: usesPastedCertificate && !chain.includes("-----BEGIN CERTIFICATE-----") ? texts.badChain : undefined,
      key:
        usesPastedCertificate && (!key.includes("PRIVATE KEY-----") || key.includes("ENCRYPTED"))
          ? texts.badKey
          : undefined,
    };
    setErrors(problems);
    if (Object.values(problems).some(Boolean)) return;
    const secretName = draft.secretName || `${app.name}-certificate-${randomSuffix()}`;
    const tls = issuer === "own" ? { secretName } : issuer === "none" ? undefined : issuer;
    const { ingress, service, servicePatch } = planDomain(
      app,
      await readWorkload(app),
      { host, port: Number(port), tls },
      cluster.objects,
    );
    const data = { "tls.crt": encodeValue("Secret", chain), "tls.key": encodeValue("Secret", key) };
    const secret = { metadata: { name: secretName }, type: "kubernetes.io/tls", data };
    const objects: NewObject[] = [
      ...(usesPastedCertificate ? [{ resource: { groupVersion: "v1", plural: "secrets" }, body: secret }] : []),
      ...(service ? [{ resource: { groupVersion: "v1", plural: "services" }, body: service }] : []),
      { resource: { groupVersion: "networking.k8s.io/v1", plural: "ingresses" }, body: ingress },
    ];
    await createAll(app.namespace, objects, async () => {
      if (servicePatch)
        await mergePatch(pathOf("v1", "services", app.namespace, servicePatch.name), servicePatch.patch);
    });
    setDraft(initial);
  };
  const submit = (event: SubmitEvent) => {
    event.preventDefault();
    void run(addDomain);
  };
  const form = (
    <form onSubmit={submit}>
      {children}
      <div class="fields">
        <Field label={texts.host} error={errors.host}>
          <input {...noTextAssistance} {...inputProps("host")} required inputMode="url" placeholder="app.example.com" />
        </Field>
        <Field label={texts.port} hint={texts.portHint}>
          <input {...inputProps("port")} type="number" required min={1} max={65535} list={portsId} />
        </Field>
        <Field label={texts.tls} hint={texts.issuerHints[issuer]}>
          <select {...inputProps("issuer")} disabled={isOnlyForOwnCertificate}>
            {Object.entries(texts.issuers).map(([value, title]) => (
              <option key={value} value={value}>
                {title}
              </option>
            ))}
          </select>
        </Field>
      </div>
      <datalist id={portsId}>
        {ports.map((one) => (
          <option key={one} value={one} />
        ))}
      </datalist>
      {issuer === "own" && secretNames.length > 0 && (
        <Field label={texts.secret}>
          <select {...inputProps("secretName")}>
            <option value="">{texts.pasteCertificate}</option>
            {secretNames.map((name) => (
              <option key={name}>{name}</option>
            ))}
          </select>
        </Field>
      )}
      {usesPastedCertificate && (
        <div class="fields">
          <Field label={texts.chain} error={errors.chain}>
            <textarea {...noTextAssistance} {...inputProps("chain")} rows={5} />
          </Field>
          <Field label={texts.key} error={errors.key}>
            <textarea {...noTextAssistance} {...inputProps("key")} rows={5} />
          </Field>
        </div>
      )}
      <button type="submit" class="primary" disabled={isBusy}>
        {texts.submit}
      </button>
      <Failure failure={failure} />
    </form>
  );
  if (!isOnlyForOwnCertificate) return <Card title={texts.addTitle}>{form}</Card>;
  const nearby = cluster.objects.ingresses.filter(({ metadata }) => metadata.namespace === app.namespace);
  const isProtected = isProtectedProject(app.metadata.labels?.[composeProjectLabel], nearby);
  return (
    <details class="card fold" onToggle={({ currentTarget }) => setOpen(currentTarget.open)}>
      <summary>
        <b>{texts.addOwnTitle}</b>
      </summary>
      <p class="quiet">{isProtected ? texts.addOwnProtected : texts.addOwnHint}</p>
      {isOpen && !isProtected && form}
    </details>
  );
}
