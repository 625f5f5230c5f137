/** The file that marks a data directory as an agent's. The agent writes it, and commands on that host read it. */
export const agentStateFile = "agent.json";
