//! Shell quoting for printed commands.
