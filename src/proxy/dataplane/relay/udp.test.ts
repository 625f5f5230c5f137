import { udpContract } from "./udp_contract.ts";
import { bunUdp, nodeUdp } from "./udp_sockets.ts";

udpContract("UDP with Bun.udpSocket", bunUdp);
udpContract("UDP with node:dgram", nodeUdp);
