import 'dart:async';
import 'dart:convert';

import 'backoff.dart';
import 'exceptions.dart';
import 'frame.dart';
import 'patience.dart';
import 'states.dart';
import 'tokens.dart';
import 'transport.dart';

/// Keeps one WebSocket open, from [start] to [stop].
final class Connection {
  Connection(
    this._url, {
    required this.dial,
    required this.tokens,
    required this.heartbeatInterval,
    required this.admit,
    required this.isBehind,
    required this.onRefused,
    required this.onState,
    required this.onFrame,
    required this.onLost,
    required this.onTooLarge,
    required this.onError,
  });

  static const _kicked = 1001;
  static const _policy = 1008;
  static const _tooLarge = 1009;
  static const _moved = 1012;
  static const _refused = 4403;
  static const _postponed = 4429;

  /// A client that is moved again within this time keeps its pause.
  static const _repeatedMove = Duration(seconds: 5);

  final Uri _url;
  final Dial dial;
  final Tokens? tokens;
  final Duration heartbeatInterval;

  /// Receives the user whom the edge has named for a new connection.
  final void Function(String user, Token? token) admit;

  /// Returns whether a channel still waits for what it had to repeat.
  final bool Function() isBehind;

  /// Receives the reason of each refusal by an edge.
  final void Function(String reason) onRefused;
  final void Function(ClientState state) onState;
  final void Function(Frame frame) onFrame;

  /// Precedes an end that is neither planned nor due to the size of a frame.
  final void Function() onLost;

  /// Receives the source of the largest frame, if a frame was too large.
  final void Function(Object? source) onTooLarge;
  final void Function(Object error, StackTrace stackTrace) onError;
  final _backoff = Backoff.connections();
  final _handshakes = Patience.requests();

  // A large message on a slow network looks like a dead connection, and the
  // next connection carries it again.
  late final _silences = Patience(heartbeatInterval);

  ClientState _state = ClientState.closed;
  int _attempts = 0;
  int _refs = 0;
  bool _wantsNewToken = false;
  Timer? _recentMove;

  /// Why the server has refused the latest attempt, if it has.
  String? refusal;

  /// Whether another user was refused, and no connection has opened since.
  ///
  /// An outage or a disconnect does not change the cookie.
  bool isForeign = false;

  // These belong to the current attempt.
  Token? _dialed;
  bool _isTokenReused = false;
  bool _isUpgraded = false;
  Transport? _transport;
  Timer? _timer;
  ({int size, Object? source}) _largest = (size: 0, source: null);
  Duration? _timeLeft; // After the timer, while a heartbeat awaits a frame.
  String? _check; // The heartbeat of _checkCaughtUp, until the next one is due.
  bool _isProbing = false;

  /// The token with which the WebSocket was opened, unless it had expired.
  ///
  /// An edge can ignore an expired token here, but it refuses that of a join.
  Token? token;

  ClientState get state => _state;

  bool get isOpen => _state == ClientState.open;

  String nextRef() => '${++_refs}';

  /// Connects at once, and replaces the connection if there is one.
  void start() {
    _drop(ClientState.connecting);
    unawaited(_connect(_attempts));
  }

  /// Replaces the WebSocket if there is one, because it keeps its user.
  void restart() {
    if (_transport != null) start();
  }

  void stop() {
    refusal = null;
    _drop(ClientState.closed);
    _recentMove?.cancel();
    _backoff
      ..cancelAside()
      ..reset();
  }

  /// Skips a pause, or checks soon that the connection has survived.
  void networkAvailable() {
    tokens
      ?..hurry()
      ..skipPause();
    _handshakes.hurry();
    _backoff.skip();
    if (!isOpen || _isProbing) return;
    _isProbing = true;
    _expectFrame(patience);
  }

  /// Writes a frame whose [payload] is JSON, if the connection is open.
  void write(
    String? joinRef,
    String ref,
    String topic,
    String event,
    String payload, {
    Object? source,
  }) {
    if (!isOpen) return;
    final text =
        '[${[joinRef, ref, topic, event].map(jsonEncode).join(',')},$payload]';
    final size = utf8.encode(text).length;
    if (size > _largest.size) _largest = (size: size, source: source);
    _transport?.send(text);
  }

  Future<void> _connect(int attempt) async {
    _isTokenReused = tokens != null;
    if (tokens case final tokens? when _wantsNewToken || !tokens.isValid) {
      _isTokenReused = false;
      final hasToken = await tokens.prepare();
      if (attempt != _attempts) return;
      // Without a valid token, the edge might admit the client without a user.
      if (!hasToken) return _retry();
    }
    _wantsNewToken = false;
    final token = _dialed = tokens?.current;
    // If the clock of the device is far ahead, even a new token seems expired.
    final wasValid = token?.isValid ?? false;
    this.token = wasValid ? token : null;
    _handshakes.start(
      () => _ended(const ConnectionException('the handshake has timed out')),
    );
    _transport = dial(
      _url,
      token: token?.text,
      onOpen: () => wasValid && !token!.isValid ? _retry() : _upgraded(),
      onMessage: _received,
      onEnd: _ended,
    );
  }

  // Only the first frame shows whether the edge admits the client, and as whom.
  // If a proxy has dropped the handshake's parameters, it sends none unasked.
  void _upgraded() {
    _isUpgraded = true;
    _backoff.cancelAside();
    _beat();
  }

  void _open(Frame first) {
    final greeting = first.event == 'skein:user' ? first.payload : null;
    final user = greeting.member<String>('user');
    // If a proxy has dropped the handshake's parameters, nobody was checked.
    if (user == null) return _refuse('user not confirmed');
    admit(user, _dialed);
    refusal = null;
    isForeign = false;
    _backoff.reset();
    _handshakes.succeeded();
    _schedule(heartbeatInterval);
    _enter(ClientState.open);
  }

  void _schedule(Duration delay) {
    _timer?.cancel();
    _timer = Timer(delay, () {
      final left = _timeLeft ?? _silences.limit;
      if (left > Duration.zero) return _expectFrame(left);
      _silences.timedOut();
      _ended(const ConnectionException('the heartbeat has no reply'));
    });
  }

  // Heartbeats continue meanwhile, or the edge would take the client for idle.
  void _expectFrame(Duration limit) {
    final step = limit < heartbeatInterval ? limit : heartbeatInterval;
    _timeLeft = limit - step;
    _check = null;
    _beat();
    _schedule(step);
  }

  String _beat() {
    final ref = nextRef();
    _transport?.send('[null,"$ref","phoenix","heartbeat",{}]');
    return ref;
  }

  // The extra time ends when no channel is behind, and no replay holds up a
  // heartbeat.
  void _checkCaughtUp(Frame frame) {
    if (!isOpen || !_silences.isExtended || isBehind()) {
      _check = null;
    } else if (_check == null) {
      _check = _beat();
    } else if (_check == frame.ref) {
      _silences.succeeded();
    }
  }

  void _received(Object message) {
    _timeLeft = null;
    _isProbing = false;
    final Frame frame;
    try {
      frame = Frame.decode(message);
    } on FormatException catch (error) {
      return _ended(ConnectionException(error.message));
    }
    if (!isOpen) return _open(frame);
    if (frame.announcesMove) return _move();
    // A handshake with the newer token shows whose it is.
    if (frame.isAboutUser && tokens?.current?.lasting != _dialed?.lasting) {
      return start();
    }
    onFrame(frame);
    _checkCaughtUp(frame);
  }

  // The close would take another round trip, so the client does not wait for it.
  void _move() {
    final isRepeated = _recentMove?.isActive ?? false;
    _recentMove?.cancel();
    _recentMove = Timer(_repeatedMove, () {});
    _wantsNewToken = false;
    if (isRepeated) return _retry();

    _backoff.startAside();
    start();
  }

  // The attempt in place of a skipped pause is an extra. If it fails early, the
  // pause continues, so the client is never later than one that has waited.
  bool _resumePause() {
    if (!_backoff.hasPauseAside) return false;

    _drop(ClientState.waiting);
    _backoff.resume(start);
    return true;
  }

  // An app reads the status of each attempt, so repetitions have it too.
  void _refuse(String reason, {int? status}) {
    // A new token may be all that is needed.
    final isNews = reason != refusal && !_isTokenReused;
    if (isNews) refusal = reason;
    isForeign |= reason == 'another user';
    _wantsNewToken = true;
    _retry();
    final exception = isNews ? RefusedException.new : ConnectionException.new;
    onError(exception(reason, httpStatus: status), StackTrace.empty);
  }

  void _ended(ConnectionException cause) {
    final ConnectionException(:closeCode, :httpStatus) = cause;
    final details = _jsonIn(cause.message);
    if (closeCode == _refused) {
      final reason = details.member<String>('reason') ?? 'rejected';
      onRefused(reason);
      return _refuse(reason, status: details.member<int>('status') ?? 403);
    }
    refusal = null;
    // Browsers report a rejected handshake only as a close code.
    final isStatusHidden = !_isUpgraded && closeCode != null;
    _wantsNewToken =
        isStatusHidden ||
        httpStatus == 401 ||
        httpStatus == 403 ||
        closeCode == _policy;
    // The backend may have ended the login, and the old token would undo that.
    if (closeCode == _kicked) tokens?.forget();
    if (closeCode != _moved && closeCode != _tooLarge) onLost();
    final largest = _largest.source;
    final wasExtraAttempt = _resumePause();
    if (wasExtraAttempt) {
      _wantsNewToken &= !isStatusHidden; // It must cost the backend nothing.
      return;
    }

    _retry(refusal: closeCode == _postponed ? details : null);
    if (closeCode == _tooLarge) onTooLarge(largest);
    if (closeCode != _moved) onError(cause, StackTrace.empty);
  }

  void _retry({Object? refusal}) {
    _drop(ClientState.waiting);
    _backoff
      ..cancelAside()
      ..wait(start, refusal: refusal);
  }

  void _drop(ClientState next) {
    _attempts++;
    _backoff.cancel();
    _handshakes.stop();
    _timer?.cancel();
    _transport?.close();
    _transport = null;
    _largest = (size: 0, source: null);
    _isUpgraded = _isProbing = false;
    _timeLeft = _check = null;
    _enter(next);
  }

  void _enter(ClientState state) {
    if (state != _state) onState(_state = state);
  }

  static Object? _jsonIn(String reason) {
    try {
      return jsonDecode(reason);
    } on FormatException {
      return null; // It is plain text, or a proxy has changed it.
    }
  }
}
