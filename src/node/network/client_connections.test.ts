import { expect, test } from "bun:test";
import { parseClientConnections } from "./client_connections.ts";

const listener = "LISTEN 0 128 *:9000 *:* bbr cwnd:10";
const answered = "bytes_sent:9 bytes_acked:9 bytes_received:5";

test.each([
  ["a first request", "0 0", "bytes_received:5 lastsnd:4000 lastrcv:4000", true, false],
  ["a later request", "0 0", `${answered} lastsnd:9000 lastrcv:4000`, true, false],
  ["a request that has just arrived", "0 0", `${answered} lastsnd:9000`, true, false],
  ["a response that is being sent", "0 0", `${answered} lastsnd:200 lastrcv:4000`, true, false],
  ["a response that the client has not taken", "0 70", `${answered} lastsnd:3000 lastrcv:4000`, true, false],
  ["a connection that is reused often", "0 0", `${answered} lastsnd:200 lastrcv:300`, true, true],
  ["an idle connection", "0 0", `${answered} lastsnd:3000 lastrcv:4000`, false, true],
  ["an idle connection after a fast response", "0 0", `${answered} lastsnd:4000 lastrcv:4000`, false, true],
  ["a connection that was never used", "0 0", "lastsnd:4000 lastrcv:4000", false, true],
])("%s is told by the kernel's counters", (_, queues, counters, isBusy, hasAnswered) => {
  const line = `ESTAB  ${queues}  [::ffff:10.42.0.2]:9000 [::ffff:10.42.0.3]:52960 bbr rto:204 ${counters} lastack:1`;
  expect(parseClientConnections(`${listener}\n${line}\n`)).toEqual([
    { client: "10.42.0.3", clientPort: 52960, isBusy, hasAnswered },
  ]);
});

test("only incoming connections from outside the pod are listed", () => {
  const ends = [
    "10.42.0.2:9000 192.0.2.1:1",
    "10.42.0.2:40000 10.43.0.9:5432",
    "127.0.0.1:9000 127.0.0.1:2",
    "[::1]:9000 [::1]:3",
  ];
  const output = [listener, ...ends.map((one) => `ESTAB 0 0 ${one}`)].join("\n");
  expect(parseClientConnections(output).map(({ client }) => client)).toEqual(["192.0.2.1"]);
});
