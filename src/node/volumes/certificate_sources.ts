/**
 * Provides the files for the `clusterTrustBundle` and `podCertificate` sources of one pod's projected volumes. See
 * "Certificates" in ../DESIGN.md.
 */
import { z } from "zod";
import { sleep } from "../../env/clock.ts";
import { describeError } from "../../env/log.ts";
import type { ClusterTrustBundleProjection, PodCertificateProjection } from "../../kinds/core/pod/volume.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import type { CertificateFiles } from "../container/environment.ts";
import type { PodContext } from "../pod/worker_context.ts";
import { advanceCertificate, CertificateState, lateRenewalEvent, notIssuedMessage } from "./pod_certificate.ts";
import { mountedVolumes, sourceKey } from "./pod_volumes.ts";
import { missingBundleProblem, readTrustAnchors } from "./trust_bundles.ts";

/** The persisted trust anchors and certificate states, both keyed by `sourceKey`. */
const State = z.object({
  anchors: z.record(z.string(), z.string()),
  certificates: z.record(z.string(), CertificateState),
});
type State = z.infer<typeof State>;
export type AllCertificateFiles = ReadonlyMap<string, CertificateFiles>;

const maxStateBytes = 64 * 1024 * 1024;
/**
 * The delays between polls for a new pod's certificate. After the last poll, the pod reports that it is waiting for the
 * signer.
 */
const pollDelaysMs = [100, 200, 400, 800, 1500, 2000];

export class CertificateSources {
  readonly #podContext: PodContext;
  #state: State | undefined;
  #savedText = "";
  #syncing: Promise<AllCertificateFiles> | undefined;
  /**
   * The reason of each certificate's last warning event (an overdue renewal or an expiry). Used to avoid recording the
   * same event twice.
   */
  readonly #reportedReasons = new Map<string, string | undefined>();

  constructor(podContext: PodContext) {
    this.#podContext = podContext;
  }

  /** Like `sync`, but waits a few seconds for certificates that have not been issued yet. */
  async prepare(pod: Observed<Pod>): Promise<AllCertificateFiles> {
    const { context, terminationSignal } = this.#podContext;
    let files = await this.sync(pod);
    for (const delayMs of pollDelaysMs) {
      const states = Object.values(this.#state?.certificates ?? {});
      if (terminationSignal.aborted || !states.some(({ issued, pending }) => pending && !issued)) break;
      await sleep(context.clock, delayMs, terminationSignal);
      files = await this.sync(pod);
    }
    return files;
  }

  /**
   * Reads the trust bundles, and requests the certificates that are due. If the API fails, the previous content is
   * used.
   */
  sync(pod: Observed<Pod>): Promise<AllCertificateFiles> {
    this.#syncing ??= this.#sync(pod).finally(() => {
      this.#syncing = undefined;
    });
    return this.#syncing;
  }

  async #sync(pod: Observed<Pod>): Promise<AllCertificateFiles> {
    const files = new Map<string, CertificateFiles>();
    for (const { name, projected } of mountedVolumes(pod))
      for (const [index, { clusterTrustBundle, podCertificate }] of (projected?.sources ?? []).entries()) {
        const key = sourceKey(name, index);
        if (clusterTrustBundle) files.set(key, await this.#trustBundleFiles(key, clusterTrustBundle));
        if (podCertificate) files.set(key, await this.#podCertificateFiles(key, pod, podCertificate));
      }
    if (files.size > 0) await this.#save();
    return files;
  }

  async #trustBundleFiles(
    key: string,
    projection: DeepReadonly<ClusterTrustBundleProjection>,
  ): Promise<CertificateFiles> {
    const { anchors } = await this.#load();
    try {
      anchors[key] = await readTrustAnchors(this.#podContext.context.client, projection);
    } catch (error) {
      if (anchors[key] === undefined) return { problem: `cannot read ClusterTrustBundles: ${describeError(error)}` };
      this.#podContext.log.warn("cannot update the pod's trust bundle; retrying", { error: describeError(error) });
    }
    const text = anchors[key];
    if (text === "" && !projection.optional) return { problem: missingBundleProblem(projection) };
    return { files: [{ path: projection.path, text }] };
  }

  async #podCertificateFiles(
    key: string,
    pod: Observed<Pod>,
    projection: DeepReadonly<PodCertificateProjection>,
  ): Promise<CertificateFiles> {
    const { certificates } = await this.#load();
    let state = certificates[key] ?? {};
    try {
      state = await advanceCertificate(this.#podContext, pod, projection, state);
      certificates[key] = state;
    } catch (error) {
      if (state.issued === undefined) return { problem: `cannot request a certificate: ${describeError(error)}` };
      this.#podContext.log.warn("cannot renew the pod's certificate; retrying", { error: describeError(error) });
    }
    if (state.issued === undefined) return { problem: notIssuedMessage(projection, state) };
    const renewalWarning = lateRenewalEvent(projection, state, this.#podContext.context.clock.now());
    if (renewalWarning && renewalWarning.reason !== this.#reportedReasons.get(key))
      this.#podContext.recordEvent("Warning", renewalWarning.reason, renewalWarning.message);
    this.#reportedReasons.set(key, renewalWarning?.reason);
    const { keyPem, chainPem } = state.issued;
    const candidateFiles = [
      { path: projection.credentialBundlePath ?? "", text: keyPem + chainPem },
      { path: projection.keyPath ?? "", text: keyPem },
      { path: projection.certificateChainPath ?? "", text: chainPem },
    ];
    return { files: candidateFiles.filter(({ path }) => path !== "") };
  }

  /**
   * The path of the state file in the pod's tmpfs directory. It cannot conflict with a volume's directory, because
   * volume names cannot begin with a dot.
   */
  get #statePath(): string {
    const { context, identity } = this.#podContext;
    return `${context.kubeletRoot.tmpfsDirectoryOf(identity.uid)}/.certificates.json`;
  }

  async #load(): Promise<State> {
    if (this.#state !== undefined) return this.#state;
    const bytes = await this.#podContext.context.files.readFile(this.#statePath, maxStateBytes);
    this.#state = { anchors: {}, certificates: {} };
    try {
      if (bytes !== undefined) this.#state = State.parse(JSON.parse(new TextDecoder().decode(bytes)));
    } catch {
      // The parser's error is not logged, because it may quote a private key.
      this.#podContext.log.warn("cannot read the pod's saved certificates; requesting new ones", {
        path: this.#statePath,
      });
    }
    return this.#state;
  }

  async #save(): Promise<void> {
    const text = JSON.stringify(this.#state);
    if (text === this.#savedText) return;
    await this.#podContext.context.files.writeFile(this.#statePath, new TextEncoder().encode(text), 0o600);
    this.#savedText = text;
  }
}
