/** The Node annotations that describe how pods on different nodes reach each other. See node/DESIGN.md. */

/** The mode that the node asks for. It is absent for "auto". */
export const modeAnnotation = "wherry.io/pod-network";
/** "vxlan" if the node asks for VXLAN while `--pod-network` is "auto". Nodes that an earlier release added lack it. */
export const defaultModeAnnotation = "wherry.io/pod-network-default";
