/** A thread that responds to its first command and then throws. */
import { workerData } from "node:worker_threads";

let orders = 0;
workerData.port.on("message", () => {
  if (++orders > 1) throw new Error("a fault");
  workerData.port.postMessage({ value: 0 });
});
