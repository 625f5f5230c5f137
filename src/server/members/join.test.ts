import { expect, test } from "bun:test";
import { BaseJoinResponse } from "../../api/cluster_service.ts";
import { describeError } from "../../env/log.ts";
import { VirtualClock } from "../../sim/clock.ts";
import { silentLog } from "../../store/log.test_support.ts";
import { caHash, formatJoinToken } from "../../wherry_api/cluster/bootstrap_token.ts";
import { requestJoin } from "./join.ts";

const caPem = "-----BEGIN CERTIFICATE-----";
const token = formatJoinToken({
  caSha256: caHash(caPem),
  id: "abcdef",
  secret: "0123456789abcdef",
});
const joinResponse = { clusterId: "1", memberId: "2", members: [] };

/**
 * Runs a join against a fake server. The server ignores the first `unansweredRequests` requests, then sends the given
 * responses in order, repeating the last one. In the result, `outcome` is the join response as JSON, or the error
 * message if the join failed.
 */
async function join(
  responses: { readonly cacerts?: (() => Response)[]; readonly join?: (() => Response)[] },
  unansweredRequests = 0,
) {
  const { cacerts = [() => new Response(caPem)], join: joinResponses = [() => Response.json(joinResponse)] } =
    responses;
  const clock = new VirtualClock();
  let joinRequests = 0;
  const next = (queue: (() => Response)[]) => (queue.length > 1 ? queue.shift() : queue[0])?.() ?? Response.error();
  const httpClient = {
    async fetch(url: string, init?: RequestInit) {
      if (unansweredRequests-- > 0) await new Promise((_, reject) => init?.signal?.addEventListener("abort", reject));
      if (url.endsWith("/cacerts")) return next(cacerts);
      joinRequests++;
      return next(joinResponses);
    },
  };
  const joining = requestJoin(
    {
      server: "https://192.0.2.7:6443",
      token,
      role: "witness",
      joiningNode: {
        nodeName: "w",
        publicKey: "",
        peerAddresses: [],
        clientUrls: [],
        role: "witness",
        version: "0.1.0",
      },
      responseSchema: BaseJoinResponse,
    },
    { httpClient, clock, log: silentLog },
    new AbortController().signal,
  );
  const outcome = await clock.complete(joining.then(JSON.stringify, describeError), 60_000, "the end of joining");
  return { outcome, joinRequests };
}

const successfulJoin = { outcome: JSON.stringify(joinResponse), joinRequests: 1 };
const interruptedResponse = () => {
  const fail = (controller: ReadableStreamDefaultController) => controller.error(new Error("connection reset"));
  return new Response(new ReadableStream({ start: fail }), { status: 500 });
};

test("the join request is sent only if the CA matches the token", async () => {
  expect(await join({})).toEqual(successfulJoin);
  const { outcome, joinRequests } = await join({ cacerts: [() => new Response("another")] });
  expect(outcome).toContain("the token is for a different cluster");
  expect(joinRequests).toBe(0);
});

test("/cacerts is retried after a 503, and a 404 fails the join", async () => {
  expect(await join({ cacerts: [() => new Response("", { status: 503 }), () => new Response(caPem)] })).toEqual(
    successfulJoin,
  );
  const { outcome } = await join({ cacerts: [() => new Response("", { status: 404 })] });
  expect(outcome).toContain("Cannot join https://192.0.2.7:6443: /cacerts returned HTTP status 404");
});

test("an unreadable response fails the join without a retry", async () => {
  const { outcome, joinRequests } = await join({ join: [() => Response.json({ clusterId: 1 })] });
  expect(outcome).toContain("this version does not understand its response");
  expect(joinRequests).toBe(1);
});

test("a rejection is reported, but an interrupted response or a 503 is retried", async () => {
  const rejection = () => Response.json({ message: "the token has expired" }, { status: 401 });
  expect((await join({ join: [rejection] })).outcome).toBe(
    "Cannot join https://192.0.2.7:6443: the token has expired. To get a new token, run wherry token create --role witness on a server",
  );
  const busy = () => Response.json({ message: "no leader" }, { status: 503 });
  expect(await join({ join: [interruptedResponse, busy, () => Response.json(joinResponse)] })).toEqual({
    ...successfulJoin,
    joinRequests: 3,
  });
});

test("an endless response from /cacerts is cut off and retried", async () => {
  let sent = 0;
  const pull = (controller: ReadableStreamDefaultController<Uint8Array>) => {
    sent++;
    controller.enqueue(new Uint8Array(10_000));
  };
  const endless = () => new Response(new ReadableStream({ pull }));
  expect(await join({ cacerts: [endless, () => new Response(caPem)] })).toEqual(successfulJoin);
  expect(sent).toBeLessThan(20);
});

test("a request that gets no response is cancelled and sent again", async () => {
  // The server ignores the first request.
  expect(await join({}, 1)).toEqual(successfulJoin);
});
