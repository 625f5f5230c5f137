import { afterEach, beforeEach, expect, mock, spyOn, test } from "bun:test";
import { rfc3339 } from "../../env/clock.ts";
import { clusterTrustBundleKind } from "../../kinds/certificates/cluster_trust_bundle.ts";
import { podCertificateRequestKind } from "../../kinds/certificates/pod_certificate_request.ts";
import type { VolumeProjection } from "../../kinds/core/pod/volume.ts";
import { serviceAccountKind } from "../../kinds/core/service_account.ts";
import { mutableCopy } from "../../kinds/kind.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { writePem } from "../../lib/pem.ts";
import { TestNode } from "../kubelet.test_support.ts";

const minuteMs = 60_000;
const signerName = "example.com/signer";
const pem = (text: string) => writePem({ type: "CERTIFICATE", base64: btoa(text) });
const podCertificate = {
  signerName,
  keyType: "ED25519",
  credentialBundlePath: "both",
  keyPath: "key",
  certificateChainPath: "chain",
};

let node: TestNode;
let uid = "";
const complete = <T>(work: Promise<T>) => node.clock.complete(work, 1000);
const file = (name: string) => node.files.text(`/data/kubelet/memory/${uid}/tls/${name}`);
const requests = () => node.api.stored(podCertificateRequestKind);
const pendingRequests = () => requests().filter(({ status }) => !status?.conditions?.length);
const waitForEvent = (text: string, timeoutMs = 2 * minuteMs) =>
  node.until(() => node.events("web").some((each) => each.includes(text)), text, timeoutMs);

beforeEach(async () => {
  // Skip status validation, because the simulated certificates are not valid X.509.
  // api/admission/certificate_kinds.test.ts tests the validation with real certificates.
  spyOn(podCertificateRequestKind, "validateStatus").mockReturnValue([]);
  node = new TestNode();
  await complete(node.client.create(serviceAccountKind, { metadata: { namespace: "default", name: "default" } }));
  node.start();
  await node.until(() => node.nodeReady(), "the node");
});
afterEach(() => {
  mock.restore();
  return node.stop();
});

async function createPod(...sources: VolumeProjection[]): Promise<void> {
  const containers = [{ name: "main", image: "nginx", volumeMounts: [{ name: "tls", mountPath: "/tls" }] }];
  uid = await node.createPod("web", { containers, volumes: [{ name: "tls", projected: { sources } }] });
}

const createBundle = (name: string, trustBundle: string, labels = { live: "yes" }) =>
  complete(
    node.client.create(clusterTrustBundleKind, { metadata: { name, labels }, spec: { signerName, trustBundle } }),
  );

/**
 * Acts as the signer: sets the condition `type` on the next pending PodCertificateRequest. Returns the private key that
 * the kubelet generated for the request.
 */
async function respondToNextRequest(type: string, chain = ""): Promise<string> {
  await node.until(() => pendingRequests().length > 0, "a request", 40 * minuteMs);
  const [request] = mutableCopy(pendingRequests());
  if (request === undefined) throw new Error("no request is pending");
  const at = (minutes: number) => rfc3339(node.clock.now() + minutes * minuteMs);
  request.status = {
    conditions: [{ type, status: "True", reason: "Policy", message: "as configured", lastTransitionTime: at(0) }],
    ...(type === "Issued"
      ? { certificateChain: pem(chain), notBefore: at(0), beginRefreshAt: at(30), notAfter: at(60) }
      : {}),
  };
  await complete(node.client.updateStatus(podCertificateRequestKind, request));
  // In the simulation, a certificate request contains just the key.
  return atob(request.spec.stubPKCS10Request);
}

test("a pod waits for its trust bundles, and the projected file is kept up to date without duplicate certificates", async () => {
  await createPod(
    { clusterTrustBundle: { signerName, labelSelector: { matchLabels: { live: "yes" } }, path: "ca" } },
    { clusterTrustBundle: { name: "absent", optional: true, path: "optional" } },
  );
  await waitForEvent("matched zero ClusterTrustBundles");
  expect(node.containers()).toEqual([]);
  await createBundle("a", `comment\n${pem("one")}`);
  await createBundle("unselected", pem("other"), { live: "no" });
  await node.until(() => node.isReady("web"), "the pod", 3 * minuteMs);
  expect([file("ca"), file("optional")]).toEqual([pem("one"), ""]);
  await createBundle("b", pem("two") + pem("one"));
  await node.until(() => file("ca") === pem("one") + pem("two"), "the second certificate", 2 * minuteMs);
});

test("an optional bundle keeps its content if the API server does not serve ClusterTrustBundles", async () => {
  await createBundle("a", pem("one"));
  await createPod({ clusterTrustBundle: { name: "a", optional: true, path: "ca" } });
  await node.until(() => node.isReady("web"), "the pod");
  await node.stop();
  node.api.intercept = ({ resource }) => {
    if (resource.plural === "clustertrustbundles") throw new StatusError(404, "NotFound", "no such resource", {});
    return undefined;
  };
  node.start();
  await node.until(() => node.warnings.some((line) => line.includes("trust bundle")), "the warning", 2 * minuteMs);
  await node.clock.advance(2 * minuteMs);
  expect(file("ca")).toBe(pem("one"));
});

test("a pod starts when its certificate is issued, and gets a new key at the refresh time", async () => {
  await createPod({ podCertificate: { ...podCertificate, userAnnotations: { "example.com/a": "b" } } });
  await waitForEvent("waiting for the signer example.com/signer");
  expect(node.containers()).toEqual([]);
  expect(requests().map(({ spec }) => spec)).toMatchObject([
    { podUID: uid, nodeUID: node.nodeObject()?.metadata.uid, unverifiedUserAnnotations: { "example.com/a": "b" } },
  ]);
  const key = await respondToNextRequest("Issued", "first");
  await node.until(() => node.isReady("web"), "the pod");
  expect([file("key"), file("chain"), file("both")]).toEqual([key, pem("first"), key + pem("first")]);
  await node.clock.advance(28 * minuteMs);
  expect(requests()).toHaveLength(1);
  const renewedKey = await respondToNextRequest("Issued", "second");
  expect(renewedKey).not.toBe(key);
  await node.until(() => file("both") === renewedKey + pem("second"), "the renewal", 2 * minuteMs);
  expect(node.containers()).toEqual(["main/0 running"]);
});

test("pending requests and issued certificates survive a kubelet restart", async () => {
  await createPod({ podCertificate });
  await waitForEvent("waiting for the signer");
  await node.stop();
  const key = await respondToNextRequest("Issued", "first");
  node.start();
  await node.until(() => node.isReady("web"), "the pod");
  await node.stop();
  node.start();
  await node.clock.advance(5 * minuteMs);
  expect([requests().length, file("both")]).toEqual([1, key + pem("first")]);
});

test.each(["Denied", "Failed"])(
  "a %s request is reported and retried, and the old certificate is kept",
  async (type) => {
    await createPod({ podCertificate });
    await respondToNextRequest(type);
    await waitForEvent(`Warning ${type}: PodCertificateRequest`);
    await node.clock.advance(4 * minuteMs);
    expect([requests().length, node.containers()]).toEqual([1, []]);
    const key = await respondToNextRequest("Issued", "first");
    await respondToNextRequest(type);
    await waitForEvent("CertificateOverdueForRefresh", 15 * minuteMs);
    await waitForEvent("CertificateExpired", 25 * minuteMs);
    expect(file("both")).toBe(key + pem("first"));
  },
);

test("a request that was deleted is replaced", async () => {
  await createPod({ podCertificate });
  await waitForEvent("waiting for the signer");
  await complete(
    node.client.delete(podCertificateRequestKind, { namespace: "default", name: requests()[0]?.metadata.name ?? "" }),
  );
  await respondToNextRequest("Issued", "first");
  await node.until(() => node.isReady("web"), "the pod");
});
