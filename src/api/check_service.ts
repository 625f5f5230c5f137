import type { DomainCheck, PortCheck } from "../wherry_api/networking/checks.ts";
import type { PathAnswersQuery, PathAnswersReport } from "../wherry_api/networking/path_answers.ts";

export interface CheckQuery {
  /** If absent, all namespaces are checked. */
  readonly namespace?: string | undefined;
  readonly isFresh: boolean;
  /** If true, the apps get no request. */
  readonly skipsApps: boolean;
  /**
   * A pod of `namespace` that gets the requests for its Services' domains, even if it is not ready. The check of ports
   * has only its port 0, which is closed and so lists all that the pod listens on.
   */
  readonly pod?: string | undefined;
  /** If true, the checks of ports include a "nodeLost" for each pod whose node does not respond. */
  readonly namesLostPods?: boolean;
}

/** Checks whether domains reach their apps, and whether pods listen on their ports. */
export interface CheckService {
  /** Another namespace's Service or pod that holds a port is named only if `seesAllNamespaces` is true. */
  domains(query: CheckQuery & { readonly seesAllNamespaces: boolean }): Promise<DomainCheck[]>;
  ports(query: CheckQuery): Promise<PortCheck[]>;
  pathAnswers(query: PathAnswersQuery): Promise<PathAnswersReport>;
}
