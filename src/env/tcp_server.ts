import type { RawConnection } from "./http.ts";

/** A plain TCP listener on this host, for `wherry port-forward`. */
export interface TcpServer {
  /**
   * Starts listening. Port 0 picks a free port. On failure, the error message includes the operating system's error
   * code, as in "listen tcp 127.0.0.1:80: EACCES".
   */
  listen(
    address: string,
    port: number,
    accept: (connection: RawConnection) => void,
  ): Promise<{ readonly port: number }>;
}
