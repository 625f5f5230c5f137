import { expect, test } from "bun:test";
import { VirtualClock } from "../../../sim/clock.ts";
import { createLog } from "../log.ts";
import { realRandom } from "../random.ts";
import { Dialer } from "./dialer.ts";

test("each dial failure reason is logged only once until the peer reconnects", () => {
  const clock = new VirtualClock();
  const lines: string[] = [];
  const dialer = new Dialer(["192.0.2.1:2380"], {
    peerName: () => "other",
    identity: { certificatePem: "", privateKeyPem: "" },
    clock,
    random: realRandom,
    log: createLog({ level: "info", format: "text", clock, write: (line) => lines.push(line) }),
    // Keep the dialer from connecting, because the test reports the failures itself.
    needsConnection: () => false,
    onConnected: () => undefined,
  });
  const failRepeatedly = () => {
    for (let at = 0; at < 40; at++)
      for (const reason of ["no answer", "EHOSTUNREACH"])
        dialer.recordFailure("192.0.2.1:2380", reason, { isRejection: false });
  };
  failRepeatedly();
  expect(lines.length).toBe(2);
  dialer.recordSuccess();
  failRepeatedly();
  expect(lines.length).toBe(4);
  // The first address rejects the handshake. That rejection is still remembered after a second address fails.
  dialer.recordFailure("192.0.2.1:2380", "not admitted", { isRejection: true });
  dialer.recordFailure("other:2380", "getaddrinfo ENOTFOUND other", { isRejection: false });
  expect(dialer.hasFailedWith("not admitted")).toBe(true);
  dialer.recordFailure("192.0.2.1:2380", "no answer", { isRejection: false });
  expect(dialer.hasFailedWith("not admitted")).toBe(false);
  dialer.stop();
});
