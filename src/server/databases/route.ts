/** Serves `/wherry/v1/databases/ACTION`. See data/databases/DESIGN.md. */
import { z } from "zod";
import { authorize } from "../../api/authorization.ts";
import { jsonResponse, methodNotAllowed, pathNotFound, streamResponse } from "../../api/http/respond.ts";
import { readJson } from "../../api/http/wherry/json_body.ts";
import type { ApplyEvent } from "../../apps/deploy/protocol/protocol.ts";
import { withEventLoopYield } from "../../apps/deploy/route/event_loop.ts";
import { Run, RunRegistry } from "../../apps/deploy/route/runs.ts";
import { fieldManagerForUser } from "../../apps/model/objects/change_author.ts";
import { downloadFrames } from "../../cluster/rpc/handlers.ts";
import { readCatalog } from "../../data/databases/catalog.ts";
import { endOf } from "../../data/databases/container.ts";
import { busyError, loadedName, type OpenDatabase } from "../../data/databases/engine.ts";
import { inspectExisting, loadBeside, swapIn } from "../../data/databases/import.ts";
import { tryLogins } from "../../data/databases/login.ts";
import { readPiece, Upload } from "../../data/databases/upload.ts";
import { flushCommand } from "../../data/volumes/wal/scripts.ts";
import { describeError } from "../../env/log.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { childAbortController } from "../../lib/abort.ts";
import { pieceBytes } from "../../wherry_api/deploy/database_api.ts";
import { catalogLimitMs } from "../../wherry_api/deploy/database_catalog.ts";
import { LoginRequest, passwordGoals } from "../../wherry_api/deploy/database_logins.ts";
import type { Caller, CallerRoute } from "../api/caller_routes.ts";
import { parametersOf } from "../api/query_parameters.ts";
import { eventStream } from "../forks/event_stream.ts";
import { type DatabaseRouteOptions, openDatabase } from "./open_database.ts";
import { applyPasswords } from "./passwords.ts";
import { replicatePod } from "./replicate.ts";

const Name = z.string().regex(/^[a-z0-9][a-z0-9_.-]{0,252}$/i);
const Target = z.object({
  namespace: Name,
  app: Name,
  service: Name,
  database: z
    .string()
    .regex(/^[^\0\n]{1,64}$/)
    .optional(),
});
const OfPod = z.object({ namespace: Name, pod: Name });
const Import = z.object({ id: z.string().regex(/^[0-9a-f]{12}$/) });
const Piece = Import.extend({ piece: z.coerce.number().int(), bytes: z.coerce.number().int().min(0).max(pieceBytes) });
const Password = z.object({ goal: z.enum(passwordGoals) });
const Dump = z.object({ format: z.enum(["plain", "custom"]).default("plain") });

/** Below a request's time limit. */
const answerMs = 55_000;
/** A stop waits this long if the backup destination is unreachable. */
const flushSeconds = 20;
/** Each holds a few pieces in memory. */
const maxLoads = 4;

export function databaseHandler(options: DatabaseRouteOptions): CallerRoute["handle"] {
  const { core, env, stopSignal } = options;
  const { clock } = env;
  /** By user and ID. */
  const uploads = new Map<string, Upload>();
  const loadingServices = new Set<string>();
  const swaps = new RunRegistry();
  const open = (request: Request, caller: Caller) => openDatabase(options, caller, parametersOf(request, Target));
  const openForImport = async (request: Request, caller: Caller) => {
    const database = await open(request, caller);
    const stop = { verb: "update", group: "apps", resource: "deployments", namespace: database.target.namespace };
    authorize(core.authorizer, { identity: caller.identity, ...stop });
    return database;
  };
  // A byte leaves far less garbage than in a build, because it is neither decoded nor copied.
  const countGarbage = (bytes: number) => env.collectTransferGarbage?.(bytes / 16);

  const answer =
    (
      work: (database: OpenDatabase, signal: AbortSignal, request: Request) => Promise<object>,
      limitMs = answerMs,
    ): CallerRoute["handle"] =>
    async (request, caller) => {
      const database = await open(request, caller);
      const { service } = database.target;
      const ended = childAbortController(stopSignal);
      const timer = clock.schedule(limitMs, () => ended.abort(new Error("it has not answered in time")));
      try {
        return jsonResponse(200, await work(database, ended.signal, request));
      } catch (error) {
        throw error instanceof StatusError
          ? error
          : new StatusError(409, "Conflict", `${service}: ${describeError(error)}`);
      } finally {
        timer.cancel();
        ended.abort();
      }
    };

  const dump: CallerRoute["handle"] = async (request, caller) => {
    const { format } = parametersOf(request, Dump);
    const database = await open(request, caller);
    const ended = childAbortController(stopSignal);
    const engine = database.engine(ended.signal);
    const frames = downloadFrames(clock, async () => {
      await inspectExisting(engine, database.target);
      return engine.dump(format === "custom");
    });
    const body = new ReadableStream<Uint8Array>({
      async pull(controller) {
        const next = await frames.next();
        if (next.done) ended.abort();
        if (next.done) return controller.close();
        countGarbage(next.value.length);
        controller.enqueue(next.value);
      },
      cancel: () => ended.abort(),
    });
    return streamResponse(body, [], "application/octet-stream");
  };

  const load: CallerRoute["handle"] = async (request, caller) => {
    const { id } = parametersOf(request, Import);
    const database = await openForImport(request, caller);
    const { namespace, app, service } = database.target;
    const key = `${id} ${caller.identity.name}`;
    const serviceKey = `${namespace}/${app}/${service}`;
    if (uploads.has(key) || loadingServices.has(serviceKey))
      throw new StatusError(409, "Conflict", busyError().message);
    if (loadingServices.size >= maxLoads)
      throw new StatusError(429, "TooManyRequests", "too many imports are in progress. Try again when one has ended");
    const upload = new Upload(clock);
    uploads.set(key, upload);
    loadingServices.add(serviceKey);
    return eventStream<ApplyEvent>(request, clock, stopSignal, async (send, signal) => {
      signal.addEventListener("abort", () => upload.close());
      const onProgress = (text: string) => send({ type: "progress", text });
      try {
        for (const text of await loadBeside(database, id, upload.chunks(), { clock, signal, stopSignal, onProgress }))
          send({ type: "note", code: "ImportWarning", text });
        send({ type: "done", isOk: true });
      } catch (error) {
        send({ type: "error", code: "ImportFailed", text: `nothing was changed: ${describeError(error)}` });
        send({ type: "done", isOk: false });
      } finally {
        loadingServices.delete(serviceKey);
        // A piece that is on its way must not fail before the client has read the cause.
        clock.schedule(60_000, () => uploads.delete(key));
      }
    });
  };

  const takePiece: CallerRoute["handle"] = async (request, { identity }) => {
    const { id, piece, bytes } = parametersOf(request, Piece);
    const upload = uploads.get(`${id} ${identity.name}`);
    if (upload === undefined)
      throw new StatusError(
        410,
        "Gone",
        "this server has no such import. It has restarted, or another one has the import",
      );
    const body = await readPiece(request.body, bytes);
    countGarbage(bytes);
    return jsonResponse(200, await upload.offer(piece, body));
  };

  // It goes on without its client, which can repeat the request to read the events again.
  const swap: CallerRoute["handle"] = async (request, caller) => {
    const { id } = parametersOf(request, Import);
    const user = caller.identity.name;
    const start = (database: OpenDatabase) =>
      new Run(clock, async (send) => {
        let isOk = true;
        const report = (event: ApplyEvent) => {
          isOk &&= event.type !== "error";
          send(event);
        };
        const api = withEventLoopYield(caller.api, clock, stopSignal);
        const context = { api, clock, report, signal: stopSignal, manager: fieldManagerForUser(user, "deploy") };
        await swapIn(context, database, id).catch((error: unknown) =>
          report({ type: "error", code: "ImportFailed", text: describeError(error) }),
        );
        env.log.info("a database import has ended", { area: "databases", user, ...database.target, isOk });
        send({ type: "done", isOk });
      });
    const respond = (run: Run) => streamResponse(run.stream(), [], "application/x-ndjson");
    const earlier = swaps.find(user, id);
    if (earlier !== undefined) return respond(earlier);
    const database = await openForImport(request, caller);
    return respond(swaps.findOrStart(user, id, () => start(database)));
  };

  const inspect = answer(async (database, signal) => {
    const [facts, roomBytes] = await Promise.all([database.engine(signal).inspect(), database.roomBytes()]);
    return { ...facts, roomBytes };
  });
  const catalog = answer(({ exec, engineName }, signal) => readCatalog(exec(signal), engineName), catalogLimitMs);
  const login = answer(async ({ exec, engineName, address }, signal, request) => {
    const { logins } = await readJson(request, z.unknown().pipe(LoginRequest));
    return { outcome: await tryLogins(exec(signal), engineName, address, logins) };
  });
  const password: CallerRoute["handle"] = (request, caller) =>
    answer(async (database, signal) => {
      const { goal } = parametersOf(request, Password);
      return { users: await applyPasswords({ api: caller.api, random: env.random, signal }, database, goal) };
    })(request, caller);
  const settle = answer(({ engine }, signal, request) =>
    engine(signal).settle(loadedName(parametersOf(request, Import).id)),
  );
  const flush = answer(({ exec }, signal) =>
    endOf(exec(signal)([...flushCommand, `${flushSeconds}`])).then(() => ({})),
  );
  const replicate: CallerRoute["handle"] = (request, caller) =>
    replicatePod(options, caller, parametersOf(request, OfPod)).then(() => jsonResponse(200, {}));

  const actions = new Map([
    ["inspect", inspect],
    ["catalog", catalog],
    ["login", login],
    ["password", password],
    ["dump", dump],
    ["import", load],
    ["upload", takePiece],
    ["swap", swap],
    ["settle", settle],
    ["flush", flush],
    ["replicate", replicate],
  ]);
  return async (request, caller) => {
    const handle = actions.get(/([\w-]+)\/?$/.exec(new URL(request.url).pathname)?.[1] ?? "");
    if (handle === undefined) return pathNotFound();
    if (request.method !== "POST") throw methodNotAllowed();
    return handle(request, caller);
  };
}
