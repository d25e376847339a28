import 'dart:async';

import 'backoff.dart';
import 'patience.dart';

/// Calls `onLoad` of one screen until its latest call has succeeded.
final class Loader {
  Loader(
    this._onLoad, {
    required this.mayLoad,
    required this.onChange,
    required this.onError,
  });

  FutureOr<void> Function()? _onLoad;

  /// Returns false while a call would carry the credentials of another user.
  final bool Function() mayLoad;

  /// Announces a change of [isDue], [isRunning] or [error]. Read them later.
  final void Function() onChange;
  final void Function(Object error, StackTrace stackTrace) onError;
  final _backoff = Backoff();
  final _patience = Patience(); // A screen keeps the time that it has needed.

  Timer? _call; // The time limit of the latest call, which also identifies it.

  Timer? _turn; // Ends the delay that the edge has asked for.

  /// Whether the app lacks something, so that its cursor has to stay.
  bool isDue = false;

  /// Why the latest call or a listener has failed, until a call succeeds.
  Object? error;

  bool get canLoad => _onLoad != null;

  bool get isRunning => _call != null;

  /// Loads after [delay], and replaces a call that is under way.
  void start({Duration delay = Duration.zero}) {
    stop();
    _backoff.reset();
    if (canLoad && delay > Duration.zero) {
      _turn = Timer(delay, start);
      return;
    }
    canLoad ? unawaited(_load()) : _succeeded();
  }

  /// Loads after a pause, because a call or a listener has failed.
  void fail(Object cause) {
    error = cause;
    onChange();
    _retry();
  }

  /// Makes no further call, and lets the cursor stay.
  void stop() {
    isDue = true;
    _backoff.cancel();
    _turn?.cancel();
    _call?.cancel();
    _call = null;
    onChange();
  }

  void close() {
    _onLoad = null;
    if (isDue) stop();
  }

  void _retry() {
    if (_backoff.isWaiting) return;
    stop();
    if (canLoad) _backoff.wait(() => unawaited(_load()));
  }

  void _succeeded() {
    stop();
    _backoff.reset();
    isDue = false;
    error = null;
  }

  Future<void> _load() async {
    if (!mayLoad()) return _retry();
    final call = _call = Timer(_patience.limit, _timedOut);
    try {
      await Future.microtask(() => call == _call ? _onLoad!() : null);
    } on Object catch (error, stackTrace) {
      if (call == _call) fail(error);
      return onError(error, stackTrace);
    }
    if (call == _call) {
      _succeeded();
    } else if (!isDue) {
      start(); // This outdated call may have overwritten newer state.
    }
  }

  void _timedOut() {
    final timeout = TimeoutException(
      'onLoad has not returned',
      _patience.limit,
    );
    error = timeout;
    onChange();
    onError(timeout, StackTrace.empty);
    _patience.timedOut();
    _retry();
  }
}
