import type { Clock } from "./clock.ts";
import type { Disk } from "./disk.ts";
import type { HttpClient, HttpRelay, HttpServer } from "./http.ts";
import type { Log } from "./log.ts";
import type { Mailer } from "./mailer.ts";
import type { PeerLink } from "./peer_link.ts";
import type { Pki } from "./pki.ts";
import type { Random } from "./random.ts";

/**
 * The control plane's interfaces to the outside world: time, randomness, disk and network. env/real provides the real
 * implementations, and sim/ provides simulated ones.
 */
export interface Env {
  readonly clock: Clock;
  readonly random: Random;
  readonly disk: Disk;
  readonly log: Log;
  readonly http: HttpServer;
  readonly httpClient: HttpClient;
  readonly httpRelay: HttpRelay;
  readonly mailer: Mailer;
  readonly pki: Pki;
  readonly peers: PeerLink;
}
