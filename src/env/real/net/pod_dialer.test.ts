import { expect, test } from "bun:test";
import { describeError } from "../../log.ts";
import { realDialer } from "./pod_dialer.ts";

test("the description of a refused connection gives its cause once", async () => {
  const listener = Bun.listen({ hostname: "127.0.0.1", port: 0, socket: { data() {} } });
  const { port } = listener;
  listener.stop(true);
  const problem = await realDialer.connect("127.0.0.1", port, AbortSignal.timeout(5000)).catch(describeError);
  expect(problem).toBe(`dial tcp 127.0.0.1:${port}: connect: connection refused`);
});
