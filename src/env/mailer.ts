export interface Mail {
  /** The SMTP server's URL: "smtp://mail.example.com:587" (starts unencrypted) or "smtps://mail.example.com:465". */
  readonly server: string;
  readonly from: string;
  readonly to: readonly string[];
  readonly subject: string;
  readonly text: string;
  /** Fail instead of sending without TLS. */
  readonly requireTls: boolean;
  readonly user?: string;
  readonly password?: string;
  /** The CA that signed the server's certificate. Defaults to the system's CAs. */
  readonly caPem?: string;
  /** The timeout for the whole delivery. */
  readonly timeoutMs: number;
}

export interface Mailer {
  /** Resolves when the server has accepted the mail for every recipient. Throws otherwise. */
  send(mail: Mail): Promise<void>;
}
