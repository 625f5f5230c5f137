/**
 * The file that marks a data directory as belonging to an agent (a worker node). The agent writes it, and CLI commands
 * on that host read it.
 */
export const agentStateFile = "agent.json";
