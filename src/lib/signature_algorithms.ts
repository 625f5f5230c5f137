/** The supported signature algorithms. `oid` is the DER content of the OID, in hex (RFC 4055, 5758 and 8410). */
export const signatureAlgorithms = {
  ecdsaSha256: { oid: "2a8648ce3d040302", keyType: "ec", hash: "sha256" },
  ecdsaSha384: { oid: "2a8648ce3d040303", keyType: "ec", hash: "sha384" },
  ecdsaSha512: { oid: "2a8648ce3d040304", keyType: "ec", hash: "sha512" },
  rsaSha256: { oid: "2a864886f70d01010b", keyType: "rsa", hash: "sha256" },
  rsaSha384: { oid: "2a864886f70d01010c", keyType: "rsa", hash: "sha384" },
  rsaSha512: { oid: "2a864886f70d01010d", keyType: "rsa", hash: "sha512" },
  ed25519: { oid: "2b6570", keyType: "ed25519", hash: null },
} as const;
