// A component must export every function of an interface. The server never calls these, so you need not change them.
export const sealBase = {
  random() {
    throw { kind: "unsupported", message: "random is not supported by this provider", retryable: false, maybeApplied: false };
  },
};
