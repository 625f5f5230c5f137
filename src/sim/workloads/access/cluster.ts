/**
 * Starts the simulated cluster for the access matrix, a test that sends every API request with every identity. The
 * cluster has two servers, a witness (a member that only votes), an agent (a worker node) and a removed agent. It runs
 * a small app in each test namespace.
 */

import { BaseJoinResponse, type JoiningMember } from "../../../api/cluster_service.ts";
import { codeOfLink } from "../../../cluster/access/codes.ts";
import { sleep } from "../../../env/clock.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { membershipOf } from "../../../server/members/join.ts";
import { version } from "../../../server/version.ts";
import type { AssignedMembership, MemberDetails } from "../../../store/cluster.ts";
import { startWitness, type Witness } from "../../../store/witness/witness.ts";
import { accountsPath, type Invitation, loginPath } from "../../../wherry_api/access/routes.ts";
import { AdminApi, type ApiRequest, type ApiResponse, bearer, type Credential, send } from "../../api_requests.ts";
import { SimulatedDisk } from "../../devices/disk.ts";
import { SimulatedPki } from "../../devices/pki.ts";
import { SharedNetwork, SimulatedNode } from "../../node.ts";
import type { Simulation } from "../../simulation.ts";

/** The namespace in which the test users have the `view` or `edit` role, and the node that runs its app (the agent). */
export const ownLocation = { namespace: "home", node: "a1" };
/** A namespace in which the test users have no permissions, and the node that runs its app (a server). */
export const otherLocation = { namespace: "neighbour", node: "n1" };
/** The name that all objects of a test app have. */
export const appName = "app";
export const witnessName = "w1";
/** The signer of each app's pod certificate. */
export const signerName = "example.com/signer";

export interface AccessCluster {
  readonly server: SimulatedNode;
  readonly admin: AdminApi;
  readonly identities: ReadonlyMap<string, Credential>;
  send(credential: Credential, request: ApiRequest): Promise<ApiResponse>;
  /**
   * Restarts the witness with `changes` applied to its member details. The witness then reports the new details to the
   * servers.
   */
  restartWitness(changes: Partial<MemberDetails>): Promise<void>;
}

export async function startCluster(sim: Simulation): Promise<AccessCluster> {
  const { clock } = sim;
  const sharedNetwork = new SharedNetwork(sim);
  const server = new SimulatedNode(sim, { name: otherLocation.node, address: "192.0.2.1", sharedNetwork });
  server.consoleApp = { "app.js": "", "app.css": "" };
  server.installation = { handle: () => Promise.reject(new StatusError(409, "Conflict", "there is no executable")) };
  await server.start();
  await server.server.ready;
  const admin = new AdminApi(clock, () => server);
  const joinToken = async (role?: string) =>
    (await admin.json<{ token: string }>("POST", "/wherry/v1/tokens", { role })).token;

  const joinFlags = async (role: string) => [
    "--server",
    `https://${server.address}:6443`,
    "--token",
    await joinToken(role),
  ];
  const flags = await joinFlags("server");
  await new SimulatedNode(sim, { name: "n2", address: "192.0.2.2", sharedNetwork, flags }).start();

  const joinAgent = async (name: string, address: string): Promise<Credential & { node: SimulatedNode }> => {
    const flags = ["--agent", ...(await joinFlags("agent"))];
    const node = new SimulatedNode(sim, { name, address, sharedNetwork, flags });
    await node.start();
    await node.server.ready;
    const pem = Buffer.from(await node.disk.readFile(`${node.config.dataDir}/pki/node.crt`)).toString();
    return { node, address, certificate: await new SimulatedPki(clock).inspect(pem) };
  };
  const agent = await joinAgent(ownLocation.node, "192.0.2.101");
  const removedAgent = await joinAgent("a2", "192.0.2.102");
  await admin.json("DELETE", "/wherry/v1/members/a2");
  removedAgent.node.cutPower();

  const witnessToken = await joinToken("witness");
  const restartWitness = await joinWitness(sim, server, witnessToken);
  const revokedToken = await joinToken();
  await admin.json("DELETE", `/api/v1/namespaces/kube-system/secrets/bootstrap-token-${revokedToken.split(".")[2]}`);

  for (const location of [ownLocation, otherLocation, { ...otherLocation, namespace: "kube-system" }])
    await createApp(admin, location);
  const files = [{ path: "app.yaml", text: "{apiVersion: v1, kind: ConfigMap, metadata: {name: invited}}" }];
  const release = { files, namespace: ownLocation.namespace, name: "invited" };
  await admin.send({ method: "POST", path: "/wherry/v1/deploy/apply", body: release });
  const invite = async (name: string, role: string) => {
    const body = { name, role, apps: role === "admin" ? [] : [release.name], force: true };
    const { link = "" } = await admin.json<Invitation>("POST", accountsPath, body);
    return bearer((await admin.json<{ token: string }>("POST", loginPath, { code: codeOfLink(link) })).token);
  };
  const revokedAccount = await invite("revoked", "admin");
  await admin.json("DELETE", `${accountsPath}/revoked`);
  const identities = new Map<string, Credential>([
    ["anonymous", {}],
    ["cookie", await consoleCookie(server)],
    ["view", await admin.createUserWithRole(ownLocation.namespace, "view")],
    ["edit", await admin.createUserWithRole(ownLocation.namespace, "edit")],
    ["app view", await invite("viewer", "view")],
    ["app deploy", await invite("deployer", "deploy")],
    ["revoked account", revokedAccount],
    ["agent", agent],
    ["removed agent", removedAgent],
    ["witness", { ...bearer(witnessToken), address: witnessAddress }],
    ["agent token", bearer(await joinToken("agent"))],
    ["witness token", bearer(await joinToken("witness"))],
    ["server token", bearer(await joinToken("server"))],
    ["unbound token", bearer(await joinToken())],
    ["revoked token", bearer(revokedToken)],
    ["invited admin", await invite("administrator", "admin")],
    ["admin", bearer(server.token)],
  ]);
  await sleep(clock, 15_000);
  return {
    server,
    admin,
    identities,
    restartWitness,
    async send(credential, request) {
      const timeout = Promise.withResolvers<never>();
      const error = () => new Error(`no response within 90 s: ${request.method} ${request.path}`);
      const timer = clock.schedule(90_000, () => timeout.reject(error()));
      return await Promise.race([send(clock, server, credential, request), timeout.promise]).finally(() =>
        timer.cancel(),
      );
    },
  };
}

const witnessAddress = "192.0.2.50";

/** Joins a witness to the cluster and starts it. Returns a function that restarts the witness. */
async function joinWitness(sim: Simulation, server: SimulatedNode, token: string) {
  const { clock, log } = sim;
  const host = server.sharedNetwork.network.addHost(witnessName, witnessAddress);
  const disk = new SimulatedDisk({ random: sim.random.fork(), clock });
  const identity = await new SimulatedPki(clock).createPeerIdentity(witnessName);
  const publicKey = identity.publicKeySha256;
  const port = server.config.peerPort;
  const peerAddresses = [`${witnessAddress}:${port}`];
  const body: JoiningMember = {
    nodeName: witnessName,
    publicKey,
    version,
    peerAddresses,
    clientUrls: [],
    role: "witness",
  };
  const { status, text } = await send(clock, server, bearer(token), { method: "POST", path: "/wherry/v1/join", body });
  if (status !== 200) throw new Error(`the witness cannot join: ${text}`);
  const start = (changes: Partial<MemberDetails>, slot?: AssignedMembership): Promise<Witness> => {
    const self = { name: witnessName, peerAddresses, clientUrls: [], ...changes };
    const cluster = { link: host.link, listen: { address: "0.0.0.0", port }, identity, publicKey, self };
    return startWitness({ disk, clock, log, directory: "/witness", cluster, ...(slot && { slot }) });
  };
  let witness = await start({}, membershipOf(BaseJoinResponse.parse(JSON.parse(text))));
  return async (changes: Partial<MemberDetails>) => {
    await witness.close();
    witness = await start(changes);
    await sleep(clock, 15_000);
  };
}

/**
 * Returns a credential that models a leaked session cookie of the administrator. Such a cookie can leak because
 * browsers send it to every application at the server's address. The real web console also sends a session key with its
 * requests, but this credential has only the cookie.
 */
async function consoleCookie(server: SimulatedNode): Promise<Credential> {
  const origin = `https://${server.address}:6443`;
  const init = { method: "POST", headers: { origin }, body: JSON.stringify({ token: server.token }) };
  const response = await server.http.fetch(6443, new Request(`${origin}/console/session`, init));
  const cookie = response.headers.getSetCookie().map((each) => each.split(";")[0]);
  if (cookie.length === 0) throw new Error(`cannot sign in to the console: ${await response.text()}`);
  return { headers: { cookie: cookie.join("; "), "x-wherry-console": "1" } };
}

/**
 * Creates a test app with one object of each kind to which nodes have restricted access. For example, a node may read a
 * Secret only if it needs that Secret.
 */
async function createApp(admin: AdminApi, { namespace, node }: typeof ownLocation): Promise<void> {
  const metadata = { name: appName };
  const create = (api: string, plural: string, object: object) =>
    admin.json("POST", `/${api}/namespaces/${namespace}/${plural}`, { metadata, ...object });
  const isSystem = namespace === "kube-system";
  if (!isSystem) await admin.json("POST", "/api/v1/namespaces", { metadata: { name: namespace } });
  await create("api/v1", "serviceaccounts", {});
  await create("api/v1", "secrets", { stringData: { key: "value" } });
  await create("api/v1", "configmaps", { data: { key: "value" } });
  await create("api/v1", "services", { spec: { selector: { app: appName }, ports: [{ port: 80 }] } });
  await create("api/v1", "persistentvolumeclaims", {
    spec: { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } },
  });
  const containers = [{ name: "main", image: "nginx:1" }];
  await create("apis/apps/v1", "deployments", {
    spec: {
      replicas: 0,
      selector: { matchLabels: metadata },
      template: { metadata: { labels: metadata }, spec: { containers } },
    },
  });
  await create("api/v1", "events", { involvedObject: { kind: "Pod", namespace, name: appName }, reason: "Test" });
  await create("apis/coordination.k8s.io/v1", "leases", { spec: {} });
  await create("apis/storage.k8s.io/v1", "csistoragecapacities", {
    storageClassName: appName,
    nodeTopology: { matchLabels: { "kubernetes.io/hostname": node } },
  });
  if (!isSystem)
    await admin.json("POST", "/apis/storage.k8s.io/v1/volumeattachments", {
      metadata: { name: node, finalizers: ["example.com/keep"] },
      spec: { attacher: "example.com", nodeName: node, source: { persistentVolumeName: appName } },
    });
  await create("api/v1", "pods", {
    metadata: { name: appName, labels: { app: appName } },
    spec: {
      containers,
      serviceAccountName: appName,
      nodeSelector: { "kubernetes.io/hostname": node },
      volumes: [
        { name: "secret", secret: { secretName: appName } },
        { name: "config", configMap: { name: appName } },
        { name: "data", persistentVolumeClaim: { claimName: appName } },
        {
          name: "tls",
          projected: { sources: [{ podCertificate: { signerName, keyType: "ED25519", keyPath: "key" } }] },
        },
      ],
    },
  });
  await admin.waitUntil(`the pod in ${namespace} runs`, async () => {
    const pod = await admin.json<{ status: { phase: string } }>(
      "GET",
      `/api/v1/namespaces/${namespace}/pods/${appName}`,
    );
    return pod.status.phase === "Running";
  });
}
