import 'dart:async';

import 'patience.dart';

/// Gives values to one subscription at a time, and finds out how each has ended.
///
/// A plain stream cannot do that: it has one subscription ever, and passes the
/// exceptions of its callback to the zone.
final class Listener<T> {
  Listener({
    required this.isStopped,
    required this.onReady,
    required this.onFailure,
    required this.onError,
  });

  /// Returns whether the app has said that it wants no further value.
  final bool Function() isStopped;

  /// Follows each change that can set [isReady], or clear [isBusy].
  final void Function() onReady;

  /// Follows an exception of the callback of `listen`.
  final void Function(Object error) onFailure;
  final void Function(Object error, StackTrace stackTrace) onError;

  late final Stream<T> stream = _WatchedStream(this, _subscribe);

  StreamController<T>? _controller;
  void Function()? _onHandled; // It belongs to the value that the app has now.
  bool _isAwaiting = false;
  bool _isCalling = false; // A callback runs that is not the one of a loop.
  bool _isWatched = true;
  Timer? _alarm;

  /// Whether the app waits for a value. `await for` pauses while it has one.
  bool get isReady => _controller?.isPaused == false && !_isAwaiting;

  /// Whether the app has a value whose outcome is still open.
  bool get isBusy => _onHandled != null;

  /// Calls [onHandled] unless the subscription ends in the middle of [value].
  void give(T value, void Function() onHandled) {
    _onHandled = onHandled;
    _controller!.add(value);
    if (isReady) _handled();
    if (_controller == null && !_isAwaiting) {
      // The callback has canceled. If it has also left, it has not failed.
      isStopped() ? _handled() : _release();
    }
    if (_onHandled == null || !_isWatched) return;
    final error = TimeoutException('A listener has not returned', patience);
    _alarm = Timer(patience, () => onError(error, StackTrace.empty));
  }

  /// Reports no slow listener any more, so that no timer keeps the app alive.
  void unwatch() {
    _isWatched = false;
    _alarm?.cancel();
  }

  /// Ends the current subscription.
  void end() => _controller?.close().ignore();

  Stream<T> _subscribe() {
    if (_controller != null) {
      throw StateError('The messages of a channel have one listener at a time');
    }
    _controller = StreamController(
      sync: true,
      onListen: onReady,
      onResume: _handled,
      onCancel: () {
        _controller = null;
        if (!_isAwaiting && !_isCalling) _release();
        onReady();
      },
    );
    return _controller!.stream;
  }

  Future<void> _run(Object? Function() callback, {required bool isLoop}) async {
    try {
      _isCalling = !isLoop;
      final result = callback();
      _isCalling = false;
      if (result is! Future<Object?>) return;
      _isAwaiting = true;
      await result;
    } on Object catch (error, stackTrace) {
      _isCalling = false;
      onFailure(error);
      onError(error, stackTrace);
    }
    _isAwaiting = false;
    _handled();
  }

  void _handled() {
    if (_isAwaiting) return;
    _onHandled?.call();
    _release();
    onReady();
  }

  void _release() {
    _onHandled = null;
    _alarm?.cancel();
  }
}

final class _WatchedStream<T> extends Stream<T> {
  _WatchedStream(this._listener, this._source);

  final Listener<Object?> _listener;
  final Stream<T> Function() _source;

  @override
  StreamSubscription<T> listen(
    void Function(T value)? onData, {
    Function? onError,
    void Function()? onDone,
    bool? cancelOnError,
  }) => _source().listen(
    // An async callback returns a future, although its type hides that.
    (value) => unawaited(
      _listener._run(
        () => onData?.call(value) as Object?,
        // `await for` sets this, and cancels alike at `break` and at an exception.
        isLoop: cancelOnError ?? false,
      ),
    ),
    onError: onError,
    onDone: onDone,
    cancelOnError: cancelOnError,
  );

  @override
  Stream<T> where(bool Function(T value) test) =>
      _WatchedStream(_listener, () => _source().where(_watched(test)));

  @override
  Stream<S> map<S>(S Function(T value) convert) =>
      _WatchedStream(_listener, () => _source().map(_watched(convert)));

  @override
  Future<T> get first => firstWhere((_) => true);

  // This cancels in the middle of a value, which must not come again.
  @override
  Future<T> firstWhere(bool Function(T value) test, {T Function()? orElse}) =>
      super.firstWhere((value) {
        final isFound = test(value);
        _listener._handled();
        return isFound;
      }, orElse: orElse);

  // The exception continues as an error of the stream, as usual.
  S Function(T value) _watched<S>(S Function(T value) step) => (value) {
    try {
      return step(value);
    } on Object catch (error) {
      _listener.onFailure(error);
      rethrow;
    }
  };
}
