import { FitAddon } from "@xterm/addon-fit";
import { Terminal as XTerm } from "@xterm/xterm";
import { useEffect, useRef, useState } from "preact/hooks";
import { wherryCommand } from "../../../health/diagnosis/command_text.ts";
import { openSocket } from "../api.ts";
import { Command } from "../components.tsx";
import { pathOf } from "../model/paths.ts";
import { PageHeader } from "../ui/index.ts";

const texts = {
  subtitle: (container: string) => `A shell in the container ${container}.`,
  exited: "The shell has exited.",
  notOpened:
    "The shell could not be opened. If the console is behind a proxy, make it pass on WebSockets (the Upgrade and Connection headers).",
  reconnect: "Reconnect",
  leaveHint: "Press Shift+Tab to leave the shell.",
};

interface ShellProps {
  readonly namespace: string;
  readonly pod: string;
  readonly container: string;
  /** The program to run (default: a shell). */
  readonly command?: readonly string[] | undefined;
}

const protocol = "v5.channel.k8s.io";
/** The channels of the Kubernetes streaming protocol. */
const stdin = 0;
const stdout = 1;
const stderr = 2;
const statusChannel = 3;
const resizeChannel = 4;
/** The command that starts the shell. It prefers bash and falls back to sh. */
const startShellScript = "command -v bash >/dev/null && exec bash || exec sh";

/** The page #/shell/NAMESPACE/POD/CONTAINER. */
export function TerminalView(props: ShellProps) {
  const { namespace, pod, container } = props;
  return (
    <>
      <PageHeader title={pod} subtitle={`${texts.subtitle(container)} ${texts.leaveHint}`} />
      <Terminal {...props} />
      <Command line={`${wherryCommand(["exec", "-it", pod, "-c", container], namespace)} -- sh`} />
    </>
  );
}

/** A shell in a container, in the browser. */
export function Terminal({ namespace, pod, container, command = ["sh", "-c", startShellScript] }: ShellProps) {
  const [attempt, setAttempt] = useState(0);
  const [closedAttempt, setClosedAttempt] = useState<number>();
  const element = useRef<HTMLDivElement>(null);
  useEffect(() => {
    if (element.current === null) return undefined;
    const terminal = new XTerm({ fontSize: 13, cursorBlink: true, screenReaderMode: false });
    const fit = new FitAddon();
    terminal.loadAddon(fit);
    terminal.open(element.current);
    fit.fit();
    terminal.focus();
    // Let the browser handle Shift+Tab, so that keyboard users can leave the terminal. Tab itself goes to the shell.
    terminal.attachCustomKeyEventHandler(({ key, shiftKey }) => !(key === "Tab" && shiftKey));
    const query = new URLSearchParams({ container, stdin: "true", stdout: "true", tty: "true" });
    for (const argument of command) query.append("command", argument);
    const socket = openSocket(`${pathOf("v1", "pods", namespace, pod)}/exec?${query}`, protocol);
    socket.binaryType = "arraybuffer";
    const send = (channel: number, text: string) => {
      if (socket.readyState !== WebSocket.OPEN) return;
      const bytes = new TextEncoder().encode(text);
      const frame = new Uint8Array(bytes.length + 1);
      frame[0] = channel;
      frame.set(bytes, 1);
      socket.send(frame);
    };
    const sendSize = () => send(resizeChannel, JSON.stringify({ Width: terminal.cols, Height: terminal.rows }));
    let closingText: string = texts.notOpened;
    socket.onopen = () => {
      closingText = texts.exited;
      sendSize();
    };
    socket.onmessage = ({ data }: MessageEvent<ArrayBuffer>) => {
      const bytes = new Uint8Array(data);
      if (bytes[0] === stdout || bytes[0] === stderr) terminal.write(bytes.subarray(1));
      else if (bytes[0] === statusChannel) terminal.write(`\r\n${exitMessageOf(bytes.subarray(1))}\r\n`);
    };
    socket.onclose = () => {
      terminal.write(`\r\n${closingText}\r\n`);
      setClosedAttempt(attempt);
    };
    terminal.onData((text) => send(stdin, text));
    terminal.onResize(sendSize);
    const resizeObserver = new ResizeObserver(() => fit.fit());
    resizeObserver.observe(element.current);
    return () => {
      resizeObserver.disconnect();
      socket.close();
      terminal.dispose();
    };
  }, [namespace, pod, container, attempt]);
  return (
    <>
      <div class="shell" ref={element} />
      {closedAttempt === attempt && (
        <button type="button" onClick={() => setAttempt(attempt + 1)}>
          {texts.reconnect}
        </button>
      )}
    </>
  );
}

/** The server's error message, or an empty string after a normal exit. */
function exitMessageOf(bytes: Uint8Array): string {
  try {
    const { status, message } = JSON.parse(new TextDecoder().decode(bytes)) as { status?: string; message?: string };
    return status === "Success" ? "" : (message ?? "");
  } catch {
    return "";
  }
}
