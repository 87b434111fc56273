// Checks that this Node is new enough to build the package.
const [major] = process.versions.node.split(".").map(Number);
if (major < 26) {
  console.error(`this is Node ${process.versions.node}`);
  process.exit(1);
}
