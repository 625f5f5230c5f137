import { afterAll, beforeAll } from "bun:test";
import { tcpContract } from "../tcp_contract.ts";
import { EventLoop } from "./event_loop.ts";
import { epollTcp } from "./tcp_epoll.ts";

// In this test the loop shares a thread with its clients, so it must never block.
const loop = new EventLoop();
let nextTick: NodeJS.Immediate;
const tick = () => {
  loop.runOnce(0);
  nextTick = setImmediate(tick);
};
beforeAll(tick);
afterAll(() => {
  clearImmediate(nextTick);
  loop.close();
});

tcpContract("TCP with epoll", epollTcp(loop));
