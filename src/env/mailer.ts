export interface Mail {
  /** "smtp://mail.example.com:587", which starts unencrypted, or "smtps://mail.example.com:465". */
  readonly server: string;
  readonly from: string;
  readonly to: readonly string[];
  readonly subject: string;
  readonly text: string;
  /** Without TLS nothing is sent. */
  readonly mustEncrypt: boolean;
  readonly user?: string;
  readonly password?: string;
  /** The authority of the server's certificate; absent: the system's. */
  readonly caPem?: string;
  /** For the whole delivery. */
  readonly limitMs: number;
}

export interface Mailer {
  /** Resolves when the server has taken it for everybody. Rejects with a text that says why not. */
  send(mail: Mail): Promise<void>;
}
