import { expect, test } from "bun:test";
import { simulate } from "../sim/simulation.ts";
import { silentLog } from "../store/log.test_support.ts";
import { Lifecycle } from "./lifecycle.ts";

test("signals come first, then connections are closed, then what runs, and the store at the end", () =>
  simulate(1, async ({ clock }) => {
    const lifecycle = new Lifecycle({ clock, log: silentLog });
    const order: string[] = [];
    const closing = (name: string) => async () => {
      order.push(name);
    };
    lifecycle.atEnd("store", closing("store"));
    lifecycle.run(
      "controllers",
      new Promise<void>((resolve) =>
        lifecycle.ending.addEventListener("abort", () => {
          order.push("ending");
          clock.schedule(100, () => {
            order.push("controllers");
            resolve();
          });
        }),
      ),
    );
    lifecycle.first("https", closing("https"));
    lifecycle.onStop(() => order.push("signal"));
    await clock.complete(lifecycle.stop(), 1000);
    expect(order).toEqual(["ending", "signal", "https", "controllers", "store"]);
  }));

test("a part that hangs is left behind after five seconds, and what comes after it is closed all the same", () =>
  simulate(2, async ({ clock }) => {
    const lifecycle = new Lifecycle({ clock, log: silentLog });
    let isClosed = false;
    lifecycle.first("https", () => new Promise(() => {}));
    lifecycle.atEnd("store", async () => {
      isClosed = true;
    });
    const stopped = lifecycle.stop();
    await clock.advance(4900);
    expect(isClosed).toBe(false);
    await clock.complete(stopped, 200);
    expect(isClosed).toBe(true);
  }));
