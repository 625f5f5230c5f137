/** A thread that responds to its first command and then throws. */
import { workerData } from "node:worker_threads";

let commandCount = 0;
workerData.port.on("message", () => {
  if (++commandCount > 1) throw new Error("a fault");
  workerData.port.postMessage({ value: 0 });
});
