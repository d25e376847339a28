"""The TLS context of a client's connections."""

import os
import ssl

Path = str | os.PathLike[str]


class Certificates:
    """Loads its files at once, so that a wrong path fails when the app starts."""

    def __init__(self, ca: Path | None, certificate: Path | None = None, key: Path | None = None) -> None:
        self._paths = [os.path.abspath(path) if path else None for path in (ca, certificate, key)]
        self._context = self._load()

    def context(self) -> ssl.SSLContext:
        """gevent replaces the class in each worker, after a preloaded app has created its client."""
        if not isinstance(self._context, ssl.SSLContext):
            self._context = self._load()
        return self._context

    def _load(self) -> ssl.SSLContext:
        ca, certificate, key = self._paths
        context = ssl.create_default_context(cafile=ca)
        if certificate:
            context.load_cert_chain(certificate, key)
        return context
