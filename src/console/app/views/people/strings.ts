import type { Access } from "../../../../wherry_api/access/routes.ts";

const counted = (count: number, noun: string) => `${count} ${noun}${count === 1 ? "" : "s"}`;
const dateOf = (time: string) => new Date(time).toLocaleString([], { dateStyle: "medium", timeStyle: "short" });

export const strings = {
  access: ({ role, app }: Access) =>
    role === "admin" ? "Manage every app and server" : `${role === "view" ? "View" : "View and deploy"} ${app}`,
  never: "Never",
  ago: " ago",
  invitation: {
    title: "Your invitation",
    welcome: (name: string) => `Welcome, ${name}`,
    intro: "This link lets you:",
    accept: "Accept and sign in",
    passkeyNext: "Your browser then offers to create a passkey, with which you sign in from now on.",
    replacesSession: "This replaces the session that this browser has now.",
    commandLine: "The link works once. To use it for the command line instead, run `wherry login` with it.",
    toSignIn: "Go to the sign-in page",
    signedIn: "You are signed in",
    session: "This browser stays signed in for 30 days. Without a passkey, you need a new link after that.",
    waiting: "Follow your browser's steps to create a passkey.",
    retry: "Create a passkey",
    skip: "Continue without a passkey",
    open: "Open the console",
  },
  passkeys: {
    title: "Passkeys",
    intro: "A passkey signs you in with your fingerprint, face or PIN. The server stores no password.",
    add: "Add a passkey",
    added: "The passkey is ready. Use it the next time that you sign in.",
    columns: ["Device", "Added", "Last used", "Remove"],
    remove: "Remove",
    removeLabel: (label: string) => `Remove the passkey of ${label}`,
    removeText:
      "It can no longer sign you in, and your other browsers are signed out. Command lines stay, under Logins.",
    elsewhere: (origin: string) => `Works only at ${origin}`,
    notCreated: "No passkey was created. The request was cancelled, or this device cannot store one.",
    notChosen:
      "No passkey was chosen. If this device has none, get a link under Add a device on one that is signed in.",
    unavailable: {
      address: "Browsers allow no passkey at a bare address.",
      certificate: "This browser allows no passkey here, because it does not trust the console's certificate.",
      browser: "This browser has no passkeys. Use a current one.",
    },
    trustCertificate: "If the domain has an internal certificate, install the CA that this command prints:",
    giveDomain: "To get passkeys, the owner points a domain at a server, and runs this there:",
    domainCommand: "wherry console --host console.example.com",
  },
  logins: {
    title: "Logins",
    titleOf: (name: string) => `Logins of ${name}`,
    intro: "End the login of a device that is lost, or no longer used. A passkey can still sign in again.",
    columns: ["Login", "Created", "Last used", "End"],
    kinds: { browser: "Browser", "command-line": "Command line", job: "Secret", link: "Unused link" },
    current: "This one",
    none: "There is no login, and no unused link.",
    end: "End",
    endLabel: (login: string) => `End the login: ${login}`,
    endText: "It stops working within seconds, and the commands that it has started in containers are killed.",
    ended: "The login has ended.",
  },
  account: {
    title: "Your account",
    device: "Add a device",
    deviceIntro: "Get a link that signs you in on a phone, on another computer, or on the command line.",
    deviceAction: "Create a link",
    ownerTitle: "Sign in without a terminal",
    ownerIntro:
      "Create an administrator's account for yourself, with a passkey. If you lose it, `wherry console` on a server still lets you in.",
    ownerName: "Your name",
    ownerAction: "Create my account",
    nameTaken: (name: string) => `${name} already has access`,
    nameTakenText: "Continue only if that is you. The account becomes an administrator, and keeps its devices.",
    continue: "Continue",
    noAccount: "You are signed in without an account. To get one, with a passkey, ask the owner for an invitation.",
  },
  people: {
    title: "People",
    subtitle: "The people and CI jobs that you have let in",
    columns: ["Name", "Access", "Last active", "Signs in with", "Actions"],
    emptyTitle: "Nobody is invited yet",
    emptyHint: "Give a colleague or a CI job one app, without giving away the server.",
    job: "CI job",
    computer: "Owner's computer",
    showLogins: "Logins",
    gone: "the app was removed",
    credentials: (passkeys: number, tokens: number, isJob: boolean) =>
      isJob
        ? counted(tokens, "secret")
        : [passkeys && counted(passkeys, "passkey"), tokens && counted(tokens, "login")].filter(Boolean).join(", "),
    lockedOut: "Needs a new link",
    pending: (expiresAt: string) => `An unused link, until ${dateOf(expiresAt)}`,
    revoke: "Revoke",
    revokeLabel: (name: string) => `Revoke ${name}`,
    revokeText:
      "Their sessions, passkeys, links and secrets stop working within seconds, and their commands in containers are killed. Their apps keep running.",
    revoked: (name: string) => `${name} no longer has access.`,
  },
  invite: {
    title: "Invite",
    name: "Name",
    nameHint:
      "One word in lower case. Shown in releases and the audit log. Invite the same name again to add an app, or for a new link.",
    role: "Role",
    roles: {
      view: [
        "View",
        "Sees one app's health, releases and logs. Variables' values are hidden, unless the app prints them",
      ],
      deploy: ["Deploy", "Also deploys and rolls back that app, and reads its variables and data"],
      admin: ["Admin", "Manages every app, the servers and people"],
    },
    app: "App",
    chooseApp: "Choose an app",
    noApps: "Deploy an app first.",
    forJob: "This is a CI job: create a secret instead of a link",
    submit: "Create invitation",
    forceTitle: "This gives away more than the app",
    changesRoleTitle: "This changes an existing account's role",
    closesTitle: "This closes connections to other apps",
    keepOpen: "To keep them open, cancel, and run this first:",
    force: "Invite anyway",
    linkFor: (name: string) => `Send this link to ${name}. It is shown only now.`,
    secretFor: (name: string) => `Store this secret as WHERRY_ACCESS in the job ${name}. It is shown only now.`,
    ownLink: "Open this link on the other device, or run `wherry login` with it there.",
    validity: (expiresAt: string | undefined, isLink: boolean) =>
      `It works ${isLink ? "once, " : ""}until ${expiresAt === undefined ? "you revoke it" : dateOf(expiresAt)}.`,
  },
};
