/**
 * A wire with a delay, for kernels without netem: `bun delay.ts MILLISECONDS NAME NAME` creates two TUN interfaces, and
 * passes each packet from one to the other after that time.
 */
import { dlopen } from "bun:ffi";
import { constants, openSync } from "node:fs";

const { ioctl, poll, read, write } = dlopen("libc.so.6", {
  ioctl: { args: ["int", "u64", "ptr"], returns: "int" },
  poll: { args: ["ptr", "u64", "int"], returns: "int" },
  read: { args: ["int", "ptr", "u64"], returns: "int" },
  write: { args: ["int", "ptr", "u64"], returns: "int" },
}).symbols;

const setInterfaceRequest = 0x4004_54ca;
const tunWithoutHeader = 0x1001;
const pollIn = 1;

function openTun(name: string): number {
  const descriptor = openSync("/dev/net/tun", constants.O_RDWR | constants.O_NONBLOCK);
  const request = Buffer.alloc(40);
  request.write(name);
  request.writeUInt16LE(tunWithoutHeader, 16);
  if (ioctl(descriptor, setInterfaceRequest, request) !== 0) throw new Error(`cannot create the interface ${name}`);
  return descriptor;
}

const [delayText, firstName = "", secondName = ""] = process.argv.slice(2);
const delayMs = Number(delayText);
const first = openTun(firstName);
const second = openTun(secondName);
const directions = [
  { from: first, to: second },
  { from: second, to: first },
];
const pollSet = Int32Array.of(first, pollIn, second, pollIn);
const buffer = Buffer.alloc(65_536);
const inFlight: { readonly dueMs: number; readonly to: number; readonly packet: Buffer }[] = [];
console.log("ready");

for (;;) {
  const [next] = inFlight;
  poll(pollSet, 2, next === undefined ? -1 : Math.max(0, Math.ceil(next.dueMs - performance.now())));
  for (const { from, to } of directions)
    for (let bytes = read(from, buffer, buffer.length); bytes > 0; bytes = read(from, buffer, buffer.length))
      inFlight.push({ dueMs: performance.now() + delayMs, to, packet: Buffer.from(buffer.subarray(0, bytes)) });
  const firstEarly = inFlight.findIndex(({ dueMs }) => dueMs > performance.now());
  for (const { to, packet } of inFlight.splice(0, firstEarly < 0 ? inFlight.length : firstEarly))
    write(to, packet, packet.length);
}
