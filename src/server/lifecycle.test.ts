import { expect, test } from "bun:test";
import { simulate } from "../sim/simulation.ts";
import { silentLog } from "../store/log.test_support.ts";
import { Lifecycle } from "./lifecycle.ts";

test("the shutdown order is stop callbacks, listeners, background tasks, then the store", () =>
  simulate(1, async ({ clock }) => {
    const lifecycle = new Lifecycle({ clock, log: silentLog });
    const order: string[] = [];
    const recordClose = (name: string) => async () => {
      order.push(name);
    };
    lifecycle.closeLast("store", recordClose("store"));
    lifecycle.trackTask(
      "controllers",
      new Promise<void>((resolve) =>
        lifecycle.stopSignal.addEventListener("abort", () => {
          order.push("aborted");
          clock.schedule(100, () => {
            order.push("controllers");
            resolve();
          });
        }),
      ),
    );
    lifecycle.closeFirst("https", recordClose("https"));
    lifecycle.onStop(() => order.push("callback"));
    await clock.complete(lifecycle.stop(), 1000);
    expect(order).toEqual(["aborted", "callback", "https", "controllers", "store"]);
  }));

test("a component that hangs is abandoned after five seconds, and later components are still closed", () =>
  simulate(2, async ({ clock }) => {
    const lifecycle = new Lifecycle({ clock, log: silentLog });
    let isClosed = false;
    lifecycle.closeFirst("https", () => new Promise(() => {}));
    lifecycle.closeLast("store", async () => {
      isClosed = true;
    });
    const stopped = lifecycle.stop();
    await clock.advance(4900);
    expect(isClosed).toBe(false);
    await clock.complete(stopped, 200);
    expect(isClosed).toBe(true);
  }));
