/**
 * The constants and structure layouts that Wherry passes to Linux or to the C library, under their C names.
 * linux_abi.test.ts compares every value with the headers of each architecture, so add new ones here. Both supported
 * architectures (amd64 and arm64) are little-endian, and have 64-bit pointers and longs.
 *
 * The page size is not listed, because an arm64 kernel has pages of 4, 16 or 64 KiB. Do not convert page counts to
 * bytes; read sizes from sources that report bytes.
 */
import { type Architecture, processArchitecture } from "../architecture.ts";

const common = {
  O_PATH: 0o10000000,
  EAGAIN: 11,
  EINPROGRESS: 115,

  AF_INET: 2,
  AF_NETLINK: 16,
  AF_PACKET: 17,
  SOCK_STREAM: 1,
  SOCK_DGRAM: 2,
  SOCK_RAW: 3,
  SOCK_NONBLOCK: 0o4000,
  SOCK_CLOEXEC: 0o2000000,
  IPPROTO_IP: 0,
  IPPROTO_ICMP: 1,
  IPPROTO_TCP: 6,
  NETLINK_NETFILTER: 12,
  MSG_DONTWAIT: 0x40,
  MSG_NOSIGNAL: 0x4000,
  SHUT_WR: 1,

  SOL_SOCKET: 1,
  SO_REUSEADDR: 2,
  SO_KEEPALIVE: 9,
  SO_LINGER: 13,
  SO_RCVTIMEO: 20,
  SO_RCVBUFFORCE: 33,
  IP_TTL: 2,
  IP_MTU_DISCOVER: 10,
  IP_PMTUDISC_PROBE: 3,
  TCP_NODELAY: 1,
  TCP_KEEPIDLE: 4,
  TCP_KEEPINTVL: 5,
  TCP_KEEPCNT: 6,
  TCP_QUICKACK: 12,
  TCP_NOTSENT_LOWAT: 25,

  EFD_NONBLOCK: 0o4000,
  EFD_CLOEXEC: 0o2000000,
  EPOLL_CLOEXEC: 0o2000000,
  EPOLL_CTL_ADD: 1,
  EPOLLIN: 0x1,
  EPOLLPRI: 0x2,
  EPOLLOUT: 0x4,
  EPOLLERR: 0x8,
  EPOLLHUP: 0x10,
  EPOLLRDHUP: 0x2000,
  EPOLLET: 0x80000000,

  "sizeof(struct linger)": 8,
  "sizeof(struct timeval)": 16,
  "sizeof(struct sockaddr_in)": 16,
  "sizeof(struct sockaddr_nl)": 12,
  "sizeof(struct sockaddr_ll)": 20,
  "offsetof(struct sockaddr_ll, sll_protocol)": 2,
  "offsetof(struct sockaddr_ll, sll_ifindex)": 4,
  "offsetof(struct sockaddr_ll, sll_halen)": 11,
  "offsetof(struct sockaddr_ll, sll_addr)": 12,
};

const amd64 = {
  ...common,
  O_NOFOLLOW: 0o400000,
  // The structure is packed only on amd64.
  "sizeof(struct epoll_event)": 12,
  "offsetof(struct epoll_event, data)": 4,
};

export type LinuxAbi = Readonly<typeof amd64>;

const arm64: LinuxAbi = {
  ...common,
  // Do not use the amd64 value here: on arm64 it means O_LARGEFILE, so open() would accept it and follow symbolic
  // links.
  O_NOFOLLOW: 0o100000,
  "sizeof(struct epoll_event)": 16,
  "offsetof(struct epoll_event, data)": 8,
};

export const linuxAbis: Readonly<Record<Architecture, LinuxAbi>> = { amd64, arm64 };

/** The values for this process. */
export const abi: LinuxAbi = linuxAbis[processArchitecture()];
