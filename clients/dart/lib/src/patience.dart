import 'dart:async';

/// The usual wait for a connection, a join, a token, or a read of the store.
const patience = Duration(seconds: 10);

/// The time limit of something that is repeated.
///
/// It doubles with each timeout, until a success.
final class Patience {
  Patience([this._usual = patience]) : _longest = const Duration(hours: 1);

  /// Creates the limit of handshakes or requests for tokens.
  ///
  /// They are small, and one that hangs delays the return after an outage.
  Patience.requests()
    : _usual = patience,
      _longest = const Duration(seconds: 80);

  final Duration _usual;
  final Duration _longest;

  late Duration limit = _usual;
  Timer? _timer;
  Timer? _hurried;
  void Function()? _expire;

  bool get isExtended => limit > _usual;

  /// Counts a timeout and calls [onTimeout] at the limit, unless stopped.
  void start(void Function() onTimeout) {
    stop();
    final expire = _expire = () {
      stop();
      timedOut();
      onTimeout();
    };
    _timer = Timer(limit, expire);
  }

  /// Leaves the running attempt no more than the usual time.
  void hurry() {
    if (_expire case final expire?) _hurried ??= Timer(_usual, expire);
  }

  void stop() {
    _timer?.cancel();
    _hurried?.cancel();
    _hurried = _expire = null;
  }

  void timedOut() {
    if (limit < _longest) limit = limit * 2 < _longest ? limit * 2 : _longest;
  }

  void succeeded() {
    stop();
    limit = _usual;
  }
}
