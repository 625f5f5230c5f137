/**
 * TLS Secrets for the tenant isolation tests, in which a tenant tries to interfere with an application that another
 * user owns. The certificates are real and self-signed, because the ingress controller cannot parse the simulator's
 * fake ones.
 */

/** An Ed25519 key of zeros. */
const key = `-----BEGIN PRIVATE KEY-----
MC4CAQAwBQYDK2VwBCIEIAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA
-----END PRIVATE KEY-----
`;

const tlsSecret = (certificate: string) => ({
  type: "kubernetes.io/tls",
  stringData: { "tls.crt": certificate, "tls.key": key },
});

/** The owner's certificate, for shop.example.com. */
export const ownerTlsSecret = tlsSecret(`-----BEGIN CERTIFICATE-----
MIHvMIGioAMCAQICAQEwBQYDK2VwMBAxDjAMBgNVBAMMBW93bmVyMCAXDTIwMDEw
MTAwMDAwMFoYDzIxMjAwMTAxMDAwMDAwWjAQMQ4wDAYDVQQDDAVvd25lcjAqMAUG
AytlcAMhADtqJ7zOtqQtYqOo0CpvDXNlMhV3HeJDpjrASKGLWdopox8wHTAbBgNV
HREEFDASghBzaG9wLmV4YW1wbGUuY29tMAUGAytlcANBADbPJKH6zjm/5BA6KZsS
vIl0lQNN4fZW5srM1HbrlVrrSd3X5tR5iTaQkVp/akyllB8nc68xTlGGFeQeKxTL
Og0=
-----END CERTIFICATE-----
`);

/** The tenant's certificate. It covers *.example.com, tenant.example.org and both of the owner's hosts. */
export const tenantTlsSecret = tlsSecret(`-----BEGIN CERTIFICATE-----
MIIBJTCB2KADAgECAgEBMAUGAytlcDARMQ8wDQYDVQQDDAZ0ZW5hbnQwIBcNMjAw
MTAxMDAwMDAwWhgPMjEyMDAxMDEwMDAwMDBaMBExDzANBgNVBAMMBnRlbmFudDAq
MAUGAytlcAMhADtqJ7zOtqQtYqOo0CpvDXNlMhV3HeJDpjrASKGLWdopo1MwUTBP
BgNVHREESDBGghBzaG9wLmV4YW1wbGUuY29tgg9hcGkuZXhhbXBsZS5jb22CDSou
ZXhhbXBsZS5jb22CEnRlbmFudC5leGFtcGxlLm9yZzAFBgMrZXADQQDoZV9oQSN7
F8YvN/WY8G8EslQ2NNYFEVzI01bn5VaKYxC2TAlJe/GvyDhvRs65ZfJrfq0o2L77
rS+/wNHCpgsI
-----END CERTIFICATE-----
`);
