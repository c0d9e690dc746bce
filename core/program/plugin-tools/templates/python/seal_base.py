"""The base class of a seal. You need not change this file."""

from componentize_py_types import Err
from wit_world.exports import Seal
from wit_world.imports.types import Error, ErrorKind


class SealBase(Seal):
    """A component must export every function of an interface. The server never calls these."""

    def random(self, op, length):
        raise Err(Error(ErrorKind.UNSUPPORTED, "random is not supported by this provider", False, False, None))
