import { afterAll, beforeAll } from "bun:test";
import { tcpContract } from "../tcp_contract.ts";
import { EventLoop } from "./event_loop.ts";
import { epollTcp } from "./tcp_epoll.ts";

// Here it shares the thread with its clients, so it never waits.
const loop = new EventLoop();
let next: NodeJS.Immediate;
const turn = () => {
  loop.turn(0);
  next = setImmediate(turn);
};
beforeAll(turn);
afterAll(() => {
  clearImmediate(next);
  loop.close();
});

tcpContract("TCP by epoll", epollTcp(loop));
