import { checkObject } from "../../kinds/machinery/check.ts";
import { type PriorityClass, priorityClassKind } from "../../kinds/scheduling/priority_class.ts";
import { isFork } from "../../wherry_api/storage/fork.ts";
import { forkPriority } from "../../wherry_api/storage/fork_rules.ts";
import type { WatchedObjects } from "../registry/watch/watched_objects.ts";
import { type AdmissionPlugin, type AdmissionRequest, admissionForbidden } from "./admission.ts";
import { specOfNewPod } from "./new_pod.ts";

/** The priority that a pod gets if it names no PriorityClass and no default class exists. */
const defaultPriority = { name: "", value: 0, preemptionPolicy: "PreemptLowerPriority" };

/** Sets a pod's priority and preemption policy from its PriorityClass or from the default class. */
export class Priority implements AdmissionPlugin {
  readonly name = "Priority";
  readonly #classes: WatchedObjects;

  constructor(classes: WatchedObjects) {
    this.#classes = classes;
  }

  mutate(request: AdmissionRequest): void | Promise<void> {
    if (specOfNewPod(request) === undefined) return;
    const loading = this.#classes.ensureLoaded();
    return loading ? loading.then(() => this.#setPriority(request)) : this.#setPriority(request);
  }

  validate(request: AdmissionRequest): void | Promise<void> {
    const { kind, operation, object, name } = request;
    if (kind.group !== priorityClassKind.group || kind.plural !== priorityClassKind.plural) return;
    if ((operation !== "CREATE" && operation !== "UPDATE") || object?.globalDefault !== true) return;
    const check = () => {
      const existingDefault = this.#allClasses().find((each) => each.globalDefault && each.metadata?.name !== name);
      if (existingDefault === undefined) return;
      const message = `PriorityClass ${existingDefault.metadata?.name} is already marked as default. Only one default can exist`;
      throw admissionForbidden(request, message);
    };
    const loading = this.#classes.ensureLoaded();
    return loading ? loading.then(check) : check();
  }

  #setPriority(request: AdmissionRequest): void {
    const spec = specOfNewPod(request);
    // In a second pass, a fork's pod already has the priority that ForkAdmission has given it.
    if (spec === undefined || (isFork(request.object) && spec.priority === forkPriority)) return;
    const { name, value, preemptionPolicy } = this.#resolvePriority(request, spec.priorityClassName ?? "");
    if (name !== "") spec.priorityClassName = name;
    if (spec.priority !== undefined && spec.priority !== value)
      throw admissionForbidden(
        request,
        `the integer value of priority (${spec.priority}) must not be provided in pod spec; priority admission controller computed ${value} from the given PriorityClass name`,
      );
    if (spec.preemptionPolicy !== undefined && spec.preemptionPolicy !== preemptionPolicy)
      throw admissionForbidden(
        request,
        `the string value of PreemptionPolicy (${spec.preemptionPolicy}) must not be provided in pod spec; priority admission controller computed ${preemptionPolicy} from the given PriorityClass name`,
      );
    spec.priority = value;
    spec.preemptionPolicy = preemptionPolicy;
  }

  #resolvePriority(request: AdmissionRequest, className: string): typeof defaultPriority {
    const classes = this.#classes.byName();
    if (className === "" && classes.size === 0) return defaultPriority;
    // If there are several default classes, the lowest priority wins.
    const priorityClass =
      className === ""
        ? this.#allClasses()
            .filter(({ globalDefault }) => globalDefault)
            .sort((a, b) => a.value - b.value)[0]
        : this.#allClasses().find(({ metadata }) => metadata?.name === className);
    if (priorityClass === undefined && className !== "")
      throw admissionForbidden(request, `no PriorityClass with name ${className} was found`);
    if (priorityClass === undefined) return defaultPriority;
    const { metadata, value, preemptionPolicy = defaultPriority.preemptionPolicy } = priorityClass;
    return { name: metadata?.name ?? "", value, preemptionPolicy };
  }

  #allClasses(): PriorityClass[] {
    return [...this.#classes.byName().values()].map((object) => checkObject(priorityClassKind, object).object);
  }
}
