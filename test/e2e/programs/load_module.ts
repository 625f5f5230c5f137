/**
 * Imports the module that MODULE names, and exits. As a preload script of the executable, it can import the modules
 * that are bundled there, and it runs before any of them.
 */
await import(process.env.MODULE ?? "");
console.log("loaded");
process.exit(0);

export {};
